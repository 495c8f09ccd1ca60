package webapps

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/miekg/dns"
)

// The servers that TestQuickRestartsFailNoRequest runs beside the example. All but nginx serve testdata/shop.py.
var (
	web   = service{name: "web", port: "8080"}   // has a single instance
	shop  = service{name: "shop", port: "8003"}  // recycles its workers every few seconds
	queue = service{name: "queue", port: "8004"} // forks for each job, and runs one job at a time
	nginx = service{name: "nginx", port: "8000"} // the nginx example, in front of web
)

const dnsAddr = "127.0.0.1:8600"

// A caller sends one kind of request from a host. It never retries or tries another host.
type caller struct {
	name string
	send func(*host) error
	// exempt reports whether a call is allowed to fail. Such calls are counted separately. If
	// exempt is nil, every call must succeed.
	exempt func(outage, call) bool
}

var callers = []caller{
	{name: "FastAPI, lock", send: local(fastapi, http.MethodPost, counterPath)},
	{name: "FastAPI, adapter", send: local(fastapi, http.MethodGet, relayPath)},
	{name: "Express, lock", send: local(express, http.MethodPost, counterPath)},
	{name: "Express, adapter", send: local(express, http.MethodGet, relayPath)},
	{name: "forked job", send: local(queue, http.MethodPost, "/job")},
	{name: "single instance, pick", send: local(shop, http.MethodGet, "/pick")},
	{name: "single instance, DNS", send: callWebByName, exempt: outage.affectsLookup},
	{name: "single instance, nginx", send: local(nginx, http.MethodGet, "/"), exempt: outage.affectsLookup},
	{name: "lock with a wait of 0", send: local(shop, http.MethodPost, "/try"), exempt: outage.affectsLock},
}

// local returns a function that sends a request to a host's own instance of svc.
func local(svc service, method, path string) func(*host) error {
	return func(h *host) error {
		return h.send("127.0.0.1", &request{service: svc, method: method, path: path})
	}
}

// callWebByName does not use net.Resolver, whose retries would hide failures.
func callWebByName(h *host) error {
	conn, err := h.Dial(h.w.Context(), "udp", dnsAddr)
	if err != nil {
		return err
	}
	defer conn.Close()
	client := dns.Client{Timeout: 5 * time.Second} // the default of glibc
	query := new(dns.Msg).SetQuestion("web.service.peer.", dns.TypeA)
	response, _, err := client.ExchangeWithConn(query, &dns.Conn{Conn: conn})
	if err != nil {
		return err
	}
	if len(response.Answer) == 0 {
		return fmt.Errorf("no address in the DNS response (%s)", dns.RcodeToString[response.Rcode])
	}
	return h.send(response.Answer[0].(*dns.A).A.String(), &request{service: web, method: http.MethodGet, path: "/"})
}

// prepareCallers starts the servers that the callers need, and waits until every caller succeeds.
func (s *site) prepareCallers(webHost *host) {
	for _, h := range s.hosts {
		must(s.TB, os.CopyFS(h.dir, os.DirFS("testdata")))
		if h == webHost {
			h.startShop(web, "--config announce_web.py")
		}
		h.startShop(shop, "--workers 2 --max-requests 8 --max-requests-jitter 4")
		h.spawn(queue, "python3 job_queue.py "+queue.port)
		h.startNginx()
	}
	for _, h := range s.hosts {
		for _, c := range callers {
			s.await(fmt.Sprintf("%q succeeds on %s", c.name, h.Name), func() error { return c.send(h) })
		}
	}
}

func (h *host) startShop(svc service, flags string) {
	h.spawn(svc, fmt.Sprintf("gunicorn shop --preload --log-level warning --bind :%s %s", svc.port, flags))
}

// startNginx uses a PID namespace, because nginx leaves its process group.
func (h *host) startNginx() {
	dir := filepath.Join(h.dir, "nginx")
	must(h.w.TB, os.CopyFS(dir, os.DirFS("../../cmd/peer/examples/nginx")))
	h.spawn(nginx, fmt.Sprintf(`unshare --pid --fork --wd nginx sh -c '
		%s &
		until [ -e web.conf ]; do sleep 0.1; done
		%s
		wait'`, readmeLine(h.w.TB, dir, "NGINX_COMMAND="), readmeLine(h.w.TB, dir, "nginx -")))
}
