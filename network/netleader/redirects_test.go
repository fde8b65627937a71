package netleader

import (
	"net/http"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestRedirectToFirstHost(t *testing.T) {
	r := newRoutingFixture(t)
	expect := func(host, target, want string) {
		t.Helper()
		q, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+r.addr+target, nil)
		q.Host, q.Close = host, true
		resp, err := http.DefaultTransport.RoundTrip(q)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if got := resp.Header.Get("Location"); got != want || resp.StatusCode != http.StatusMovedPermanently {
			t.Errorf("%s%s: got %s to %q, want %q", host, target, resp.Status, got, want)
		}
	}

	in := state.Ingress{Hosts: []string{"a.test", "b.test"}, RedirectFrom: []string{"*.a.test"}}
	r.runBlock("shop", "site", in)
	expect("WWW.a.test", "/a%2Fb/c?x=$1&y", "http://a.test/a%2Fb/c?x=$1&y")
	expect("www.a.test:8080", "/", "http://a.test:8080/")
	r.expect("b.test", "/", `service "site"`)

	in.Redirect = true
	r.runBlock("shop", "site", in)
	expect("www.a.test:8080", "/x?y", "https://a.test/x?y")

	r.apply(state.ConfigureIngress{EntryPoint: &state.EntryPoint{Name: "websecure", Ports: []int{8443}}})
	expect("www.a.test", "/x?y", "https://a.test:8443/x?y")
	expect("b.test", "/x?y", "https://b.test:8443/x?y")
}
