package dns

import "github.com/miekg/dns"

// Unserved returns a Server with no listeners.
func Unserved(source Source) *Server {
	s := &Server{source: source}
	s.Configure("", 0)
	return s
}

// Answer returns the response that s would send to req over UDP or TCP.
func (s *Server) Answer(req *dns.Msg, udp bool) *dns.Msg { return s.answer(req, udp, "10.0.0.9") }
