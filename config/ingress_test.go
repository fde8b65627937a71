package config

import (
	"slices"
	"strings"
	"testing"
)

func TestCertificates(t *testing.T) {
	c := Dev()
	d := &decoder{cfg: &c}
	d.file("a.hcl", []byte(`ingress {
  certificate "shop" {
    cert_file = "/etc/shop.pem"
    key_file  = "/etc/shop.key"
  }
  certificate "www" { cert_file = "www.pem" }
}`))
	d.file("b.json", []byte(`{"ingress": {"certificate": {
		"shop": {"cert_file": "/new.pem", "key_file": "/new.key"}}}}`))
	if len(d.problems) > 0 {
		t.Fatal(d.problems)
	}
	want := []Certificate{{"shop", "/new.pem", "/new.key"}, {"www", "www.pem", ""}}
	if !slices.Equal(c.Ingress.Certificates, want) {
		t.Errorf("got %v", c.Ingress.Certificates)
	}
	err := c.Validate()
	for _, want := range []string{
		`ingress.certificate.www (a.hcl:6:3): cert_file must be the absolute path of a PEM file, not "www.pem"`,
		`key_file must be the absolute path of a PEM file, not ""`,
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if _, changed, restart := Reload(Dev(), Dev(), c); !slices.Equal(changed, []string{"ingress.certificate"}) {
		t.Errorf("changed %v, restart %v", changed, restart)
	}
}
