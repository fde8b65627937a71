package job

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestURLsOfForeignPortsAreOmitted(t *testing.T) {
	foreign := []api.ForeignPort{
		{Port: 80, Protocol: "tcp", AllNodes: true},
		{Port: 443, Protocol: "tcp"},
		{Port: 5432, Protocol: "tcp", AllNodes: true},
		{Port: 8080, Protocol: "tcp", HostIP: "10.0.0.1"},
	}

	for url, want := range map[string]bool{
		"http://a.example.com":       false,
		"http://<any node>/a:b":      false,
		"http://a.example.com:8880":  true,
		"https://a.example.com/cart": true,
		"tcp://<any node>:5432":      false,
		"udp://<any node>:5432":      true,
		"http://10.0.0.1:8080":       false,
		"http://10.0.0.2:8080":       true,
	} {
		if got := len(withoutForeignPorts([]string{url}, foreign)) == 1; got != want {
			t.Errorf("%s is offered: %t, want %t", url, got, want)
		}
	}
}

func TestRoutesBehindAWebServerHaveNoURL(t *testing.T) {
	entryPoints := []state.EntryPoint{
		{Name: "web", Allow: []string{"127.0.0.1", "::1"}},
		{Name: "local", Addresses: []string{"127.0.0.0/8"}},
		{Name: "internal", Allow: []string{"127.0.0.1", "private"}},
		{Name: "public"},
	}

	for name, want := range map[string]int{"web": 0, "local": 0, "internal": 1, "public": 1} {
		routes := []state.IngressRoute{{Route: state.Route{Entry: name + "/http"}}}
		if got := len(withoutLocalRoutes(routes, entryPoints)); got != want {
			t.Errorf("entry point %s: %d routes, want %d", name, got, want)
		}
	}
}
