package proxy

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// The proxy responds only to well-formed challenges for hosts whose certificates the cluster orders.
func TestChallenges(t *testing.T) {
	const token = "LoqXcYV8q5ONbJQxbmR7SCTNo3tiAXDfowyjxAjEuX0"
	o := &acmeCerts{Ordered: &Ordered{Thumbprints: map[string]string{"shop.test": "print"}}}
	for url, want := range map[string]string{
		"http://Shop.test:80/.well-known/acme-challenge/" + token:  token + ".print",
		"http://other.test/.well-known/acme-challenge/" + token:    "",
		"http://shop.test/.well-known/acme-challenge/%3Cb" + token: "",
		"http://shop.test/" + token:                                "",
	} {
		w := httptest.NewRecorder()
		handled := o.AnswerChallenge(w, httptest.NewRequest(http.MethodGet, url, nil))
		if handled != (want != "") || w.Body.String() != want {
			t.Errorf("%s: %q, want %q", url, w.Body, want)
		}
	}
}
