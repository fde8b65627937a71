package alerts

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestUserTextStaysText(t *testing.T) {
	m := newMessage(&state.Alert{
		Cluster: "eu", Summary: "@all", Description: "<!channel> [a](b)\n[eu] x@y" + strings.Repeat("é", 2000),
	}, "", false)

	if want := "[eu] @\u200ball. &lt;!channel&gt; [a]\u200b(b) [eu] x@y"; !strings.HasPrefix(m.Text, want) {
		t.Errorf("got %.80q, want %q", m.Text, want)
	}
	if len(m.Content) > maxContentBytes || m.CommonAnnotations["summary"] != "@all" {
		t.Errorf("content has %d bytes, and the summary is %q", len(m.Content), m.CommonAnnotations["summary"])
	}
}

func TestRedirectThatLosesTheMessageFails(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle("/login", http.RedirectHandler("/ok", http.StatusFound))
	mux.Handle("/moved", http.RedirectHandler("/ok", http.StatusPermanentRedirect))
	mux.HandleFunc("/ok", func(http.ResponseWriter, *http.Request) {})
	server := httptest.NewServer(mux)

	n := New(Config{})
	for path, want := range map[string]int{"/login": http.StatusFound, "/moved": http.StatusOK} {
		res := n.post(t.Context(), server.URL+path, Message{})
		if res.status != want || (res.err == nil) != (want == http.StatusOK) {
			t.Errorf("%s: got %+v, want status %d", path, res, want)
		}
	}

	server.Close()
	res := n.post(t.Context(), server.URL+"/s3cret", Message{})
	if res.err == nil || strings.Contains(res.err.Error(), "s3cret") || strings.Contains(res.err.Error(), "127.") {
		t.Errorf("a closed port gives %v", res.err)
	}
}
