package edge

import (
	"fmt"
	"strings"
	"testing"
)

func TestExplain(t *testing.T) {
	for _, c := range []struct {
		name, from string
		want       []string
	}{
		{"web", "default", []string{
			"web = 10.127.0.1, 10.127.0.1:80",
			"web.default = 10.127.0.1, 10.127.0.1:80",
			"web.default.drover.internal = 10.127.0.1, 10.127.0.1:80",
			"web.service.consul = 10.127.0.1, 10.127.0.1:80",
			"web.service.nomad = 10.127.0.1, 10.127.0.1:80",
			"pods.web = 10.64.2.2 10.64.6.1, 10.64.2.2:8080 10.64.6.1:8080",
			"0.web = 10.64.2.2, 10.64.2.2:8080",
			"1.web = 10.64.6.1, 10.64.6.1:8080",
		}},
		{"0.Web.Prod.", "default", []string{ // web and web.service.consul resolve to another service here
			"0.web.prod = 10.64.6.9, 10.64.6.9:8080",
			"web.prod = 10.127.0.2, 10.127.0.2:80",
			"web.prod.drover.internal = 10.127.0.2, 10.127.0.2:80",
			"pods.web.prod = 10.64.6.9, 10.64.6.9:8080",
		}},
		{"idle", "default", []string{
			"idle = 10.127.0.5, ",
			"idle.default = 10.127.0.5, ",
			"idle.default.drover.internal = 10.127.0.5, ",
			"idle.service.consul = 10.127.0.5, ",
			"idle.service.nomad = 10.127.0.5, ",
			"pods.idle = , ",
		}},
		{"cache", "prod", nil},
		{"drover.internal", "default", nil},
		{"example.com", "default", nil},
	} {
		var got []string
		for _, m := range NewZone(testTable(), false).Explain(c.name, c.from) {
			got = append(got, fmt.Sprintf("%s = %s, %s", m.Name, strings.Join(m.Addresses, " "),
				strings.Join(m.Places, " ")))
		}
		if strings.Join(got, "\n") != strings.Join(c.want, "\n") {
			t.Errorf("%s from %s:\n got %q\nwant %q", c.name, c.from, got, c.want)
		}
	}
}
