package network

import (
	"errors"
	"net"
	"path/filepath"
	"testing"

	"github.com/vishvananda/netns"

	"github.com/drover-io/drover/internal/proc"
)

func TestHasSent(t *testing.T) {
	send := func(network, addr string) error {
		conn, err := net.Dial(network, addr)
		if err != nil {
			return err
		}
		_, err = conn.Write([]byte("ok"))
		return errors.Join(err, conn.Close())
	}

	for name, c := range map[string]struct {
		act  func() error
		want bool
	}{
		"nothing": {act: func() error { return nil }},
		"refused": {act: func() error {
			if send("tcp4", "127.0.0.1:1") == nil {
				return errors.New("the connection was accepted")
			}
			return nil
		}},
		"UDP": {want: true, act: func() error { return send("udp4", "127.0.0.1:9") }},
		"TCP": {want: true, act: func() error {
			l, err := net.Listen("tcp4", "127.0.0.1:0")
			if err != nil {
				return err
			}
			return errors.Join(send("tcp4", l.Addr().String()), l.Close())
		}},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "ns")
			if err := MakeAlone(path); err != nil {
				t.Fatal(err)
			}
			defer Remove(path)

			ns, err := netns.GetFromPath(path)
			if err != nil {
				t.Fatal(err)
			}
			defer ns.Close()
			proc.RunLocked(func() {
				if err = netns.Set(ns); err == nil {
					err = c.act()
				}
			})
			if err != nil {
				t.Fatal(err)
			}

			if got, err := HasSent(path); got != c.want || err != nil {
				t.Errorf("got %t, %v, want %t", got, err, c.want)
			}
		})
	}

	if _, err := HasSent(filepath.Join(t.TempDir(), "missing")); err == nil {
		t.Error("a missing namespace has counters")
	}
}
