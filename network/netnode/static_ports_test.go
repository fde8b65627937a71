package netnode

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// otherProgram makes cat listen on a port of 127.0.0.1 until stop is called.
func otherProgram(t *testing.T) (addr netip.AddrPort, stop func()) {
	t.Helper()
	l, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	file, err := l.File()
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command("cat")
	cmd.ExtraFiles = []*os.File{file}
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start(), file.Close(), l.Close()); err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() { _, _ = in.Close(), cmd.Wait() })
	t.Cleanup(stop)

	_, writeErr := in.Write([]byte{0})
	if _, err := out.Read([]byte{0}); err != nil || writeErr != nil { // the process has its name once it runs
		t.Fatal(err, writeErr)
	}
	return netip.MustParseAddrPort(l.Addr().String()), stop
}

type block = map[string]any

func groupWithStaticPort(configs ...block) *state.TaskGroup {
	if len(configs) == 0 {
		configs = []block{{"command": "server"}}
	}

	g := &state.TaskGroup{Networks: []state.Network{{ReservedPorts: []state.Port{{Label: "static"}}}}}
	for _, c := range configs {
		g.Tasks = append(g.Tasks, state.Task{Config: c})
	}
	return g
}

func TestOnlyWaits(t *testing.T) {
	shell := func(script string) block { return block{"command": "/bin/sh", "args": []any{"-c", script}} }
	for _, c := range []struct {
		config block
		want   bool
	}{
		{block{"command": "/bin/sleep", "args": []any{"infinity"}}, true},
		{block{"command": "sleep", "args": []any{600}}, true},
		{block{"image": "alpine", "args": []any{"tail", "-f", "/dev/null"}}, true},
		{block{"image": "alpine", "entrypoint": []any{"/bin/busybox", "sleep"}, "args": []any{"1d"}}, true},
		{shell("exec /usr/bin/sleep 600"), true},
		{shell("while true; do\n  sleep 3600; done\n"), true},

		{block{"image": "nginx"}, false},
		{block{"command": "server", "args": []any{"sleep", "5"}}, false},
		{block{"image": "app", "entrypoint": []any{"/init"}, "command": "sleep", "args": []any{"1d"}}, false},
		{shell("sleep 15; exec server"), false},
		{shell("server & sleep infinity"), false},
		{shell("server&/bin/sleep 600"), false},
		{shell("sleep $(server)"), false},
	} {
		if got := onlyWaits(groupWithStaticPort(c.config)); got != c.want {
			t.Errorf("%v: got %t, want %t", c.config, got, c.want)
		}
	}
}

func TestStaticPortOfAnotherProgramNeedsAHandover(t *testing.T) {
	sleep := block{"command": "sleep", "args": []any{"600"}}
	for name, c := range map[string]struct {
		port             state.AllocPort
		configs          []block // of the tasks; the default is one server
		started          bool
		reserves, refuse bool
	}{
		"host network":    {port: state.AllocPort{Label: "static"}, reserves: true, refuse: true},
		"published":       {port: state.AllocPort{Label: "static", AllocIP: "10.64.0.1"}, reserves: true},
		"already started": {port: state.AllocPort{Label: "static"}, started: true},
		"dynamic":         {port: state.AllocPort{Label: "dynamic"}},
		"other protocol":  {port: state.AllocPort{Label: "static", Protocol: state.PortUDP}},
		"other address":   {port: state.AllocPort{Label: "static", HostIP: "192.0.2.1"}},
		"only routes":     {port: state.AllocPort{Label: "static"}, configs: []block{sleep}},
		"one task sleeps": {port: state.AllocPort{Label: "static"}, configs: []block{sleep, {"command": "server"}},
			reserves: true, refuse: true},
		"published for a sleeping task": {port: state.AllocPort{Label: "static", AllocIP: "10.64.0.1"},
			configs: []block{sleep}, reserves: true},
	} {
		t.Run(name, func(t *testing.T) {
			addr, stop := otherProgram(t)
			c.port.HostPort = int(addr.Port())
			p := &Pods{log: hclog.NewNullLogger(), reserved: hostports.NewRegistry(t.TempDir(), netip.Addr{})}
			in := runtime.StepInput{Alloc: &state.Alloc{Ports: []state.AllocPort{c.port}}, Started: c.started,
				Group: groupWithStaticPort(c.configs...)}

			command := fmt.Sprintf("`drover ingress take-port %d --node n1`; to route requests", addr.Port())
			expect := func(when string, reserved, refused bool) {
				t.Helper()
				var err error
				for _, s := range p.StaticPortSteps(in, "n1") {
					err = errors.Join(err, s.Ensure(t.Context()))
				}
				if (err != nil) != refused || (refused && !strings.Contains(err.Error(), command)) {
					t.Errorf("%s: got %v, want a refusal: %t", when, err, refused)
				}
				if got := p.isReserved("tcp", addr); got != reserved {
					t.Errorf("%s: reserved: %t, want %t", when, got, reserved)
				}
			}

			expect("while the program listens", c.reserves, c.refuse)
			stop()
			expect("while it is stopped", c.reserves, c.refuse)
			if _, err := p.TakePorts(nil, []int{c.port.HostPort}); err != nil {
				t.Fatal(err)
			}
			expect("after the handover", false, false)
		})
	}
}
