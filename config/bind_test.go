package config

import (
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
)

// TestExplainBind checks that the error for a stale address names the key to change and where it was set.
func TestExplainBind(t *testing.T) {
	file := t.TempDir() + "/agent.hcl"
	text := "bind_addr = \"10.0.0.3\"\naddresses {\n  serf = \"10.0.0.4\"\n}\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, _, err := Load(Sources{Files: []string{file}})
	if err != nil {
		t.Fatal(err)
	}
	notAvailable := &net.OpError{Op: "listen", Err: os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)}
	for listener, want := range map[string]string{
		"rpc":  "10.0.0.3 is not an address of this machine; change bind_addr (" + file + ":1:",
		"http": "10.0.0.3 is not an address of this machine; change bind_addr (",
		"serf": "10.0.0.4 is not an address of this machine; change addresses.serf (" + file + ":3:",
	} {
		for _, err := range []error{notAvailable, errors.New("start TCP listener: " + notAvailable.Error())} {
			if got := c.ExplainBind(listener, err).Error(); !strings.HasPrefix(got, want) {
				t.Errorf("%s: %s", listener, got)
			}
		}
	}
	if busy := error(syscall.EADDRINUSE); !errors.Is(c.ExplainBind("rpc", busy), busy) {
		t.Error("an address-in-use error was not returned unchanged")
	}
}
