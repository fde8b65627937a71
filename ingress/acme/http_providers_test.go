package acme

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestCloudflareErrorNamesItsCause(t *testing.T) {
	for status, want := range map[int]string{403: "for this zone", 429: "rate limit", 502: "not available"} {
		api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
		}))
		err := Cloudflare{URL: api.URL}.Create(t.Context(), Record{}, "token")
		api.Close()
		if err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("status %d: got %v, want %s", status, err, want)
		}
	}
}
