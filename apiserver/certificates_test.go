package apiserver

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Certificates returns the fixtures of the ACME certificate routes.
func (fixtureSets) Certificates() map[string]fixture {
	return map[string]fixture{
		"certificate.renew": {unknown: api.CodeNotFound, id: func(m *matrix) string {
			m.h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
			m.h.must(state.WantCertificates{Term: testTerm,
				Wishes: []state.CertificateWish{{Host: "shop.test", Namespace: "default", Service: "web"}}})
			return "shop.test"
		}},
		"operator.certificate.add": {anyID: "it adds any name", id: func(m *matrix) string {
			m.h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
			return "drover.test"
		}},
		"operator.certificate.remove": {unknown: api.CodeNotFound, id: func(m *matrix) string {
			m.h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
			m.h.must(state.AddAPICertificate{Host: "drover.test"})
			return "drover.test"
		}},
		"node-protocol.certificates": {body: func(*matrix) any { return api.CertificatesRequest{} }},
	}
}
