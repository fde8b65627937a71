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

func TestExplainExit(t *testing.T) {
	addr, stop := otherProgram(t)
	explain := func(allocIP string) string {
		ports := []state.AllocPort{{HostPort: int(addr.Port()), AllocIP: allocIP}}
		return ExplainExit(runtime.StepInput{Alloc: &state.Alloc{Ports: ports}})
	}

	want := fmt.Sprintf("port %d/tcp is in use by cat", addr.Port())
	if got := explain(""); !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := explain("10.64.0.1"); got != "" {
		t.Errorf("a published port explains an exit: %q", got)
	}

	stop()
	if got := explain(""); got != "" {
		t.Errorf("a free port explains an exit: %q", got)
	}
}
