package host

import (
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state/cause"
)

func TestOfOmitsOtherProcesses(t *testing.T) {
	child := exec.CommandContext(t.Context(), "sleep", "600")
	var want []netip.AddrPort
	for i, addr := range []string{"127.0.0.1:0", "127.0.0.1:0", "[::1]:0"} {
		ln, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr)))
		if err != nil {
			t.Log(err) // IPv6 may be disabled
			continue
		}
		defer ln.Close()
		if i == 0 {
			continue // only the test has this one
		}

		var f *os.File
		if f, err = ln.File(); err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		child.ExtraFiles = append(child.ExtraFiles, f)
		want = append(want, netip.MustParseAddrPort(ln.Addr().String()))
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = child.Wait() })

	const exited = 1 << 30
	if got, err := ListenersOf([]int{exited, child.Process.Pid}); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestExplain(t *testing.T) {
	for _, c := range []struct {
		tasks string // separated by "|"
		cause cause.Code
		text  string
	}{
		{"", cause.NotListening, "any TCP port"},
		{"0.0.0.0:3000", cause.ListensElsewhere, "0.0.0.0:3000, not on port 80; change the port"},
		{"[::1]:80 127.0.0.1:80", cause.ListensElsewhere, "[::1]:80 (loopback only); make it listen on 0.0.0.0:80"},
		{"127.0.0.1:3000", cause.ListensElsewhere, "(loopback only), not on port 80"},
		{"[::]:80", cause.ListensElsewhere, "(IPv6 only)"},
		{"0.0.0.0:9100", cause.NotListening, "not yet on port 80"},
		{"0.0.0.0:6379|", cause.NotListening, "the allocation listens on 0.0.0.0:6379"},
		{"0.0.0.0:80", "", ""},
	} {
		var tasks []Listeners
		for addrs := range strings.SplitSeq(c.tasks, "|") {
			task := Listeners{Main: true}
			for a := range strings.FieldsSeq(addrs) {
				task.Addrs = append(task.Addrs, netip.MustParseAddrPort(a))
			}
			tasks = append(tasks, task)
		}

		code, text := ExplainRefusal(netip.MustParseAddrPort("10.0.0.2:80"), tasks, []int{80, 9100})
		if code != c.cause || !strings.Contains(text, c.text) {
			t.Errorf("%q: got %s, %q; want %s, %q", c.tasks, code, text, c.cause, c.text)
		}
	}
}

func TestExposedPortMayOpenLate(t *testing.T) {
	tasks := []Listeners{{
		Addrs: []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:4369")}, Exposed: []uint16{4369, 5672},
	}}
	for target, want := range map[string]cause.Code{
		"10.0.0.2:5672": cause.NotListening,
		"10.0.0.2:5673": cause.ListensElsewhere,
		"10.0.0.2:4369": cause.ListensElsewhere,
	} {
		if got, text := ExplainRefusal(netip.MustParseAddrPort(target), tasks, nil); got != want {
			t.Errorf("%s: got %s, %q; want %s", target, got, text, want)
		}
	}
}
