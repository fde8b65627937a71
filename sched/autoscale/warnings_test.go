package autoscale

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestReferenceTo(t *testing.T) {
	reference, err := referenceTo(state.ServiceKey{Namespace: "shop", Name: "web"})
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{
		`{{ range nomadService "web" }}`: true, `{{ range service "v2.web|any" }}`: true,
		`{{ range nomadService 1 $id "web" }}`: true, "http://web": true, "http://web/cart": true, "web:8080": true,
		"web.service.consul": true, "web.shop.drover.internal": true,
		"web": false, "https://web.example.com": false, "http://webapp": false, "my-web:8080": false,
		`{{ range service "web-admin" }}`: false,
	} {
		if got := reference.MatchString(text); got != want {
			t.Errorf("%s: got %t, want %t", text, got, want)
		}
	}
}
