package sitelink

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

var home = Target{NodeID: "home", PeerAddr: "192.168.1.50:4647"}

func findHome(id string) (Target, bool) { return home, id == home.NodeID }

// callBack opens a callback that echoes what it receives.
func callBack(h *Hub, nonce string) error {
	node, server := net.Pipe()
	go func() { // ends when the server's end is closed
		if OpenCallback(node, nonce) == nil {
			_, _ = io.Copy(node, node)
		}
	}()

	err := h.Accept(server)
	if err != nil {
		_ = server.Close()
	}
	return err
}

func dialHome(t *testing.T, h *Hub) <-chan error {
	done := make(chan error, 1)
	go func() {
		c, err := h.Dial(t.Context(), home)
		if err == nil {
			err = c.Close()
		}
		done <- err
	}()
	return done
}

func TestNonceIsValidOnceAndBriefly(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var h Hub
		dialed := dialHome(t, &h)
		nonces := h.Await(t.Context(), home, nil)
		if again := h.Await(t.Context(), home, nil); !slices.Equal(again, nonces) {
			t.Errorf("after a lost response: %v, want %v", again, nonces)
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if got := h.Await(ctx, Target{NodeID: "other", PeerAddr: home.PeerAddr}, nil); len(got) > 0 {
			t.Error("another node with the same address received the nonce")
		}

		if err := errors.Join(callBack(&h, nonces[0]), <-dialed); err != nil {
			t.Fatal(err)
		}
		if callBack(&h, nonces[0]) == nil {
			t.Error("a used nonce was accepted")
		}

		dialed = dialHome(t, &h)
		nonces = h.Await(t.Context(), home, nil)
		if err := <-dialed; !errors.Is(err, ErrNoCallback) || callBack(&h, nonces[0]) == nil {
			t.Errorf("an expired nonce was accepted; the dial returned %v", err)
		}
		if len(h.dials)+len(h.targets) > 0 {
			t.Errorf("left behind: %v, %v", h.dials, h.targets)
		}
	})
}

func TestSplicesAreLimitedPerMember(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var h Hub
		go func() {
			for nonces := []string(nil); t.Context().Err() == nil; {
				nonces = h.Await(t.Context(), home, nonces)
				for _, nonce := range nonces {
					_ = callBack(&h, nonce) // Splice reports a failure
				}
			}
		}()
		splice := func(member, target string) (net.Conn, error) {
			worker, server := net.Pipe()
			go h.ServeSplice(t.Context(), server, member, findHome)
			return worker, Splice(t.Context(), worker, target)
		}

		if _, err := splice("a", home.PeerAddr); err == nil {
			t.Error("a splice to an address succeeded")
		}
		time.Sleep(time.Second)
		for i := range maxSplices + 1 {
			if _, err := splice("a", home.NodeID); (err == nil) != (i < maxSplices) {
				t.Fatalf("splice %d: %v", i, err)
			}
		}

		c, err := splice("b", home.NodeID)
		if err != nil {
			t.Fatal(err)
		}
		echo := make([]byte, 5)
		_, _ = c.Write([]byte("hello"))
		if _, err := io.ReadFull(c, echo); err != nil || string(echo) != "hello" {
			t.Errorf("read %q, %v", echo, err)
		}
	})
}
