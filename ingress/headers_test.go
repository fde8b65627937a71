package ingress

import (
	"net/http"
	"reflect"
	"strings"
	"testing"
)

func TestWhoMaySendAHeader(t *testing.T) {
	for _, tt := range []struct {
		names         string
		client, proxy bool
	}{
		{"Accept Authorization X_custom", true, true},
		{"Forwarded Forwarded-For X-Forwarded X-Forwarded-For X-Forwarded-Tls-Client-Cert", false, true},
		{"X-Original-Forwarded-For X-Real-Ip X-Client-Ip Client-Ip True-Client-Ip X-Cluster-Client-Ip", false, true},
		{"X_forwarded_for X.real.ip", false, false},
		{"X-Forwarded-Prefix X-Replaced-Path X-Original-Url X-Rewrite-Url X_original_url", false, false},
	} {
		for name := range strings.FieldsSeq(tt.names) {
			for trusted, want := range map[bool]bool{false: tt.client, true: tt.proxy} {
				h := http.Header{name: {"x"}}
				CleanHeaders(h, trusted)
				if kept := len(h) > 0; kept != want {
					t.Errorf("%s, trusted = %t: kept = %t, want %t", name, trusted, kept, want)
				}
			}
		}
	}
}

func TestConnectionHeader(t *testing.T) {
	for name, tt := range map[string]struct{ sent, want http.Header }{
		"hop-by-hop": {http.Header{"Connection": {"close, x-user"}, "X-User": {"a"}}, http.Header{}},
		"names the client's address": {
			http.Header{"Connection": {"X-Real-Ip"}, "X-Real-Ip": {"a"}}, http.Header{"X-Real-Ip": {"a"}},
		},
		"WebSocket": {
			http.Header{"Connection": {"upgrade, X-User"}, "Upgrade": {"websocket"}},
			http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}},
		},
		"HTTP/2":       {http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket", "H2C"}}, http.Header{}},
		"only Upgrade": {http.Header{"Upgrade": {"websocket"}}, http.Header{}},
	} {
		CleanHeaders(tt.sent, true)
		if !reflect.DeepEqual(tt.sent, tt.want) {
			t.Errorf("%s: got %v, want %v", name, tt.sent, tt.want)
		}
	}
}

func TestHeadersAreDeletedInEverySpelling(t *testing.T) {
	matching := func(want string) func(http.Header) {
		return func(h http.Header) { DeleteMatchingHeaders(h, func(name string) bool { return name == want }) }
	}
	for name, remove := range map[string]func(http.Header){
		"by name":                  func(h http.Header) { DeleteHeader(h, "x-user") },
		"by its standard spelling": matching("X-User"),
		"by its own spelling":      matching("X_user"),
	} {
		h := http.Header{"X_user": {"root"}, "X-Team": {"a"}}
		remove(h)
		if len(h) != 1 || h.Get("X-Team") == "" {
			t.Errorf("%s: got %v, want only X-Team", name, h)
		}
	}
}
