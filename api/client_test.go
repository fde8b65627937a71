package api

import (
	"net/url"
	"testing"
)

func TestClientAddresses(t *testing.T) {
	for addr, want := range map[string]string{
		"": "http://127.0.0.1:4646", "10.0.0.1:4646": "http://10.0.0.1:4646", "http://[::1]:80": "http://[::1]:80",
		"https://x": "https://x", "http://x/path?q": "http://x",
	} {
		c, err := New(Config{Addr: addr})
		if err != nil || c.base.String() != want {
			t.Errorf("%q: %v, %v; want %s", addr, c, err, want)
		}
	}
	for _, addr := range []string{"unix://", "ftp://x", "http://", "://"} {
		if _, err := New(Config{Addr: addr}); err == nil {
			t.Errorf("invalid address %q was accepted", addr)
		}
	}
}

// FuzzPathID checks that an ID survives being escaped into a path.
func FuzzPathID(f *testing.F) {
	for _, seed := range []string{"web", "a/b", "..", "", "%", "ü", "a?b#c", "\x00", "{id}"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, id string) {
		path, err := expand("/v1/job/{id}/plan", id)
		if err != nil {
			return
		}
		segment := path[len("/v1/job/") : len(path)-len("/plan")]
		if got, err := url.PathUnescape(segment); err != nil || got != id {
			t.Fatalf("%q became %q: %v", id, path, err)
		}
	})
}
