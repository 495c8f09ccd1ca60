package floor

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/cluster"
)

// peer is a member that runs package cluster.
type peer struct {
	*cluster.Cluster
	received sync.Map // the last value received for the kinds event and message
}

func startPeer(w *world, i int, name string, seeds []string) (member, error) {
	p := &peer{}
	m := w.machines[i]
	cfg := cluster.Config{
		Name: name, Bind: m.bind.String(), Advertise: m.public.String(), Seeds: seeds,
		Keys: [][]byte{bytes.Repeat([]byte{1}, 32)}, Network: m, Rand: w.net.Rand(),
		Services: []cluster.Service{{Name: "web", Port: 80}},
		OnTold:   func(_ cluster.Instance, body []byte) { p.received.Store(message, string(body)) },
		OnEvent: func(e cluster.Event, _ *cluster.View) {
			switch e.Type {
			case cluster.Called:
				p.received.Store(event, e.Call.Payload)
			case cluster.Overdue, cluster.Fell, cluster.Departed:
				w.noteOut(name, e.Member)
			}
		},
	}
	if os.Getenv("PEER_TEST_LOG") != "" {
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Name: name, Level: hclog.Debug})
	}
	var err error
	p.Cluster, err = cluster.Start(cfg)
	return p, err
}

// lookup returns the instance of name that is in rotation, or else the newest one.
func (p *peer) lookup(name string) (m cluster.Member) {
	for _, m = range p.View().Lookup(name) {
		if m.Live() {
			break
		}
	}
	return m
}

func (p *peer) sees(name string) (cluster.State, netip.AddrPort) {
	m := p.lookup(name)
	if m.Shadowed {
		return cluster.Suspect, m.Addr
	}
	return m.State, m.Addr
}

func (p *peer) announce(k kind, value string) error {
	switch k {
	case tags:
		return p.SetTags(map[string]string{"k": value})
	case services:
		var list []cluster.Service
		for part := range slices.Chunk([]byte(value), 100) {
			list = append(list, cluster.Service{Name: string(part), Port: 80})
		}
		return p.SetServices(list)
	case drain:
		return p.SetDraining(true, value)
	case event:
		_, err := p.Call("deploy", value, nil)
		return err
	case message:
		for _, m := range p.View().Members {
			if m.Self {
				continue
			}
			if err := p.Tell(m, []byte(value)); err != nil {
				return err
			}
		}
		return nil
	default:
		var x float64
		if _, err := fmt.Sscan(value, &x); err != nil {
			return err
		}
		return p.SetLoad("web", x)
	}
}

func (p *peer) has(name string, k kind) (value string) {
	m := p.lookup(name)
	switch k {
	case tags:
		value = m.Tags["k"]
	case services:
		var b strings.Builder
		for _, s := range m.Services {
			b.WriteString(s.Name)
		}
		value = b.String()
	case drain:
		if !m.Eligible() {
			value = m.DrainReason
		}
	case load:
		if x, ok := m.Load("web"); ok {
			value = fmt.Sprint(x)
		}
	default:
		v, _ := p.received.Load(k)
		value, _ = v.(string)
	}
	return value
}

func (p *peer) leave() { _ = p.Leave(context.Background()) }
func (p *peer) stop()  { _ = p.Close() }

// udpBlocked returns Stats.UDPBlocked, and whether the udp_blocked warning is present.
func (p *peer) udpBlocked() (flag, warning bool) {
	s := p.Stats()
	return s.UDPBlocked, slices.ContainsFunc(s.Warnings, func(w cluster.Warning) bool { return w.Code == "udp_blocked" })
}
