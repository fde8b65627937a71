package sched

import (
	"testing"
	"time"

	"github.com/drover-io/drover/ingress/certplan"
	"github.com/drover-io/drover/state"
)

func TestStoppedJobKeepsItsValidCertificates(t *testing.T) {
	w, o := newWorld(t, Options{}), certplan.Options{Resolvers: true}
	w.must(state.TurnDataKey{ID: "k", Key: make([]byte, 32)})
	site := certificateRoute("shop", "a.test", "never-issued.test")
	w.wantCertificates(o, &state.NetTable{Services: []state.NetService{site}}, 0, "a.test never-issued.test")
	w.must(state.NoteOrder{Term: w.snap().LeadTerm(), Host: "a.test", Issued: &state.IssuedCertificate{
		Directory: "ca", NotAfter: int64(90 * time.Hour), Key: state.SealedKey{DataKey: "k"}}})

	stopped := &state.NetTable{Owners: &state.HostOwners{
		Stopped: []state.StoppedRoute{{Namespace: "shop", JobID: "web", Route: site.Routes[0]}},
	}}
	w.wantCertificates(o, stopped, 89*time.Hour, "a.test")
	w.wantCertificates(o, stopped, 91*time.Hour, "")
}
