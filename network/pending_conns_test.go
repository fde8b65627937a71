package network

import (
	"io"
	"net"
	"strconv"
	"testing"
	"time"
)

// Connections are pending until the process has responded on all of them.
func TestCalled(t *testing.T) {
	for _, addr := range []string{"127.0.0.1:0", "[::]:0"} {
		ln, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		port := ln.Addr().(*net.TCPAddr).Port
		want := func(want bool) {
			t.Helper()
			if got, err := Called("", []int{1, port}); err != nil || got != want {
				t.Errorf("%s: Called returned %t, %v, want %t", addr, got, err, want)
			}
		}
		want(false)
		var callers []net.Conn
		for range 3 {
			c, err := net.DialTimeout("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), time.Minute)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			callers = append(callers, c)
			if _, err := c.Write([]byte("hello")); err != nil {
				t.Fatal(err)
			}
		}
		want(true)
		var accepted []net.Conn
		for range 3 {
			c, err := ln.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			want(true)
			accepted = append(accepted, c)
		}
		for i, c := range accepted {
			if _, err := io.ReadFull(c, make([]byte, len("hello"))); err != nil {
				t.Fatal(err)
			}
			want(true)
			if _, err := c.Write([]byte("hello")); err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadFull(callers[i], make([]byte, len("hello"))); err != nil {
				t.Fatal(err)
			}
			want(i < len(accepted)-1)
		}
	}
	if _, err := Called("/run/drover/none", nil); err == nil {
		t.Error("got no error for a namespace that does not exist")
	}
}
