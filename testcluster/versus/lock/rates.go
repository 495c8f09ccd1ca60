//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"
)

// callerCounts are the numbers of concurrent callers in the rows of rates.
var callerCounts = []int{1, 2, 4, 8, 64, 256}

// A distance is how far away Redis is in a row of rates.
type distance struct {
	id, title string
	roundTrip time.Duration // added by a proxy, unless it is 0
}

var distances = []distance{{"local", "loopback", 0}, {"lan", "1 ms away", time.Millisecond}}

func (d distance) rowID(callers int) string { return fmt.Sprint(d.id, "-", callers) }

func (d distance) rows() (rows []row) {
	for _, callers := range callerCounts {
		title := fmt.Sprintf("%s, %d callers", d.title, callers)
		if callers == 1 {
			title = d.title + ", one caller"
		}
		rows = append(rows, row{d.rowID(callers), title, perSecond})
	}
	return rows
}

// reach returns the address at which srv is that far away.
func (d distance) reach(srv *server) (addr string, stop func(), err error) {
	if d.roundTrip == 0 {
		return srv.addr, func() {}, nil
	}
	p, err := startProxy(srv.addr, d.roundTrip)
	if err != nil {
		return "", nil, err
	}
	return p.addr, p.close, nil
}

func rateRows() (rows []row) {
	for _, d := range distances {
		rows = append(rows, d.rows()...)
	}
	return rows
}

func rateRowIDs() (ids []string) {
	for _, r := range rateRows() {
		ids = append(ids, r.id)
	}
	return ids
}

// rateTurns is how often the products alternate within one figure, so that noise affects them equally.
const rateTurns = 4

// rates measures the pairs a second of one client, whose callers have a lock each and a cancelable context.
func rates(ctx context.Context, l *lab) error {
	var errs []error
	for _, d := range distances {
		errs = append(errs, ratesAt(ctx, l, d))
	}
	return errors.Join(errs...)
}

func ratesAt(ctx context.Context, l *lab, d distance) error {
	addr, stop, err := d.reach(l.srv)
	if err != nil {
		return err
	}
	defer stop()
	clients := map[string]client{}
	for _, p := range l.products {
		c, err := p.open(addr, 0)
		if err != nil {
			return err
		}
		defer c.close()
		clients[p.name] = c
	}
	for _, callers := range callerCounts {
		if !l.wants(d.rowID(callers)) {
			continue
		}
		if err := l.compareRates(ctx, d.rowID(callers), callers, clients); err != nil {
			return err
		}
	}
	return nil
}

// compareRates reports the pairs a second of each product's client in the row id.
func (l *lab) compareRates(ctx context.Context, id string, callers int, clients map[string]client) error {
	sums := map[string]float64{}
	for turn := range 1 + rateTurns {
		err := l.inTurn(func(p product) error {
			rate, err := pairsPerSecond(callers, l.slice/rateTurns, func(caller string) error {
				return clients[p.name].pair(ctx, p.name+caller)
			})
			if turn > 0 { // the first turn opens the connections
				sums[p.name] += rate
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	for _, p := range l.products {
		l.report(id, p, sums[p.name]/rateTurns)
	}
	return nil
}

// pairsPerSecond calls pair again and again for d, on that many goroutines.
func pairsPerSecond(callers int, d time.Duration, pair func(caller string) error) (float64, error) {
	var pairs atomic.Int64
	began := time.Now()
	err := crowd(callers, func(i int) error {
		for caller := strconv.Itoa(i); time.Since(began) < d; pairs.Add(1) {
			if err := pair(caller); err != nil {
				return err
			}
		}
		return nil
	})
	return float64(pairs.Load()) / time.Since(began).Seconds(), err
}
