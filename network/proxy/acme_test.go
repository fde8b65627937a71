package proxy

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// TestChallenges: only well-formed ones, and only those for hosts that the cluster orders for, are answered here.
func TestChallenges(t *testing.T) {
	const token = "LoqXcYV8q5ONbJQxbmR7SCTNo3tiAXDfowyjxAjEuX0"
	o := &ordered{Ordered: &Ordered{Thumbprints: map[string]string{"shop.test": "print"}}}
	for url, want := range map[string]string{
		"http://Shop.test:80/.well-known/acme-challenge/" + token:  token + ".print",
		"http://other.test/.well-known/acme-challenge/" + token:    "",
		"http://shop.test/.well-known/acme-challenge/%3Cb" + token: "",
		"http://shop.test/" + token:                                "",
	} {
		w := httptest.NewRecorder()
		answered := o.AnswerChallenge(w, httptest.NewRequest(http.MethodGet, url, nil))
		if answered != (want != "") || w.Body.String() != want {
			t.Errorf("%s: %q, want %q", url, w.Body, want)
		}
	}
}
