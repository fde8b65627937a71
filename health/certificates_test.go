package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestCertificateFileWarnings(t *testing.T) {
	warnings := func(c *st.Cluster) (hosts string) {
		o := newOverview(Input{Snap: c.Snapshot()})
		o.out, o.visible = &state.Overview{Now: c.Now}, func(string) bool { return true }
		o.checkCertificates()
		for _, p := range o.out.Warnings {
			hosts += p.Subject.Name + strings.TrimPrefix(p.What, "has no valid certificate")
		}
		return hosts
	}

	route := func(in state.Ingress) st.Change {
		in.Hosts = []string{"a.example.com"}
		return func(c *st.Cluster) {
			c.Job.TaskGroups[0].Services = []state.Service{{Name: "db", PortLabel: "80", Ingress: &in}}
		}
	}
	file := func(name string, validFor time.Duration) st.Change {
		return func(c *st.Cluster) {
			names := state.CertificateSet{name: time.Unix(0, c.Now).Add(validFor).Unix()}
			c.Node("a").Attributes = map[string]string{state.AttrCertificates: names.Encode()}
		}
	}
	many := func(c *st.Cluster) {
		in := &state.Ingress{Redirect: true}
		for i := range 12 {
			in.Hosts = append(in.Hosts, fmt.Sprintf("%c", 'a'+i))
		}
		c.Job.TaskGroups[0].Services[0].Ingress = in
	}
	base := st.All(route(state.Ingress{Redirect: true}),
		st.Row(&state.ServiceName{Namespace: "default", Name: "db", Number: 1, Jobs: []string{"db"}}))

	st.Check(t, base, warnings, st.Cases[string]{
		"a.example.com": {
			"no file":    nil,
			"expired":    file("a.example.com", -time.Second),
			"other host": file("b.example.com", time.Hour),
		},
		"abcdefghij (and 2 more)": {"many hosts": many},
		"": {
			"file":             file("a.example.com", time.Hour),
			"wildcard":         file("*.example.com", time.Hour),
			"too many to list": file("*", time.Hour),
			"plain HTTP":       route(state.Ingress{}),
			"ordered":          route(state.Ingress{Redirect: true, TLS: state.TLSAuto}),
			"stopped job":      func(c *st.Cluster) { c.Job.Stop = true },
		},
	})
}
