package job

import (
	"testing"

	"github.com/drover-io/drover/api"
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
