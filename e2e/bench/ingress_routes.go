package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/drover-io/drover/e2e/gauge"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/network/edge"
	"github.com/drover-io/drover/state"
)

const (
	fewRoutes, manyRoutes = 1_000, 10_000
	endpointChanges       = 40 // in a run; even, so that a run ends with the endpoint in place
	// changePollInterval is longer than most changes take, so that few requests add to their cost.
	changePollInterval = 20 * time.Millisecond
)

// routeTable returns a table of n services, each with its own host name and one endpoint. The last service gets the
// benchmark's requests.
func routeTable(n int) *state.NetTable {
	to := netip.MustParseAddrPort(backendAddr)
	t := &state.NetTable{Index: 1, Range: netip.MustParsePrefix(state.DefaultPodRange),
		Nodes: []state.NetNode{{Number: 1, HostIP: to.Addr()}}}
	for number := 1; number <= n; number++ {
		name := fmt.Sprintf("service-%05d", number)
		if number == n {
			name = "web"
		}
		t.Services = append(t.Services, state.NetService{Namespace: "default", Name: name, Number: number,
			Endpoints: []state.Endpoint{{AllocID: name, Node: 1, Port: int(to.Port())}},
			Routes:    []state.Route{{Rule: "Host(`" + name + ".example.com`)"}}})
	}
	return t
}

// measureRoutes measures how the cost of an endpoint change and the memory grow with the number of routes.
func (i *ingressBench) measureRoutes(ctx context.Context) error {
	var change, memory []*result
	for _, n := range []int{fewRoutes, manyRoutes} {
		logf("%d routes", n)
		cpu := i.newResult(fmt.Sprintf("%d routes, CPU time per endpoint change", n), "µs")
		private := i.newResult(fmt.Sprintf("%d routes, private memory of the edge process", n), "MB")
		change, memory = append(change, cpu), append(memory, private)
		t := routeTable(n)
		if err := i.withEdge(ctx, t, func(p *edge.Process, pid int) error {
			for range i.runs {
				used, err := changeEndpoints(ctx, p, pid, t)
				size, memoryErr := anonymousMemory(pid)
				if err := errors.Join(err, memoryErr); err != nil {
					return fmt.Errorf("change an endpoint among %d routes: %w", n, err)
				}
				cpu.add(float64(used.Microseconds()) / endpointChanges)
				private.add(float64(size) / 1e6)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	addRatio := func(name string, of []*result) {
		name = fmt.Sprintf("%d ÷ %d routes, %s", manyRoutes, fewRoutes, name)
		i.newTarget(name, "×", atMost, manyRoutes/fewRoutes).add(of[1].value() / of[0].value())
	}
	addRatio("CPU time per endpoint change", change)
	addRatio("private memory", memory)
	return nil
}

// changeEndpoints removes and restores the endpoint of the last service repeatedly, and waits each time until requests
// show the change. It returns the CPU time of the edge process and of this process, which acts as its agent.
func changeEndpoints(ctx context.Context, p *edge.Process, pid int, t *state.NetTable) (time.Duration, error) {
	c, err := net.Dial("tcp", edgeAddr)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	in, ready := bufio.NewReader(c), t.Services[len(t.Services)-1]
	before, err := cpuTimeWith(pid)
	for n := 0; n < endpointChanges && err == nil; n++ {
		s, status := ready, http.StatusOK
		if n%2 == 0 {
			s.Endpoints, status = nil, http.StatusServiceUnavailable
		}
		t, _ = t.With(&state.NetUpdate{Index: t.Index + 1, Range: t.Range, Services: []state.NetService{s}})
		p.Tell(edge.View{Table: t})
		if err = pause.For(ctx, changePollInterval); err == nil {
			_, err = waitfor.Poll(ctx, 20*time.Second, changePollInterval, func(context.Context) error {
				return smallPage().get(c, in, status)
			})
		}
	}
	after, cpuErr := cpuTimeWith(pid)
	return after - before, errors.Join(err, cpuErr)
}

// cpuTimeWith returns the CPU time of this process plus that of another.
func cpuTimeWith(pid int) (time.Duration, error) {
	own, ownErr := gauge.CPUTime(os.Getpid())
	other, err := gauge.CPUTime(pid)
	return own + other, errors.Join(ownErr, err)
}

// anonymousMemory returns the resident bytes of a process that no file backs.
func anonymousMemory(pid int) (int64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	var kib int64
	_, value, _ := strings.Cut(string(status), "RssAnon:")
	_, err = fmt.Sscan(value, &kib)
	return kib << 10, err
}
