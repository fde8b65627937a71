package main

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestScenariosCheckTheirResponses(t *testing.T) {
	pages := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(make([]byte, smallPage().size))
	})
	plain, secure := httptest.NewServer(pages), httptest.NewUnstartedServer(pages)
	secure.EnableHTTP2 = true
	secure.StartTLS()
	t.Cleanup(plain.Close)
	t.Cleanup(secure.Close)
	to := reverseProxy{addr: plain.Listener.Addr().String(), tlsAddr: secure.Listener.Addr().String()}

	for _, s := range ingressScenarios() {
		get, err := s.connect(t.Context(), to, s.page)
		if err != nil {
			t.Fatal(err)
		}
		if err := get(); (err == nil) != (s.page == smallPage()) {
			t.Errorf("%s: the small page gives the error %v", s.name, err)
		}
	}
}
