package server

import (
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/ingress/acme"
	"github.com/drover-io/drover/state"
)

// certificateController returns the controller of ACME certificates.
func (t *term) certificateController() *acme.Controller {
	s := t.s
	return &acme.Controller{
		Store: s.store, Term: t.number, Now: t.clock.Now, Date: t.date, ServerName: s.cfg.Name, Schedule: &t.renewals,
		Settings: func() config.Ingress { return s.agent.Config().Ingress },
		Table:    s.net.Current, Commit: t.commit, Seal: t.encryptKey, Decrypt: decryptVariable,
		Observe: t.observe, WarnOnce: t.warnOnce, Log: t.log,
	}
}

// SuggestedRenewal returns the date at which the leader renews a certificate on its CA's suggestion. It returns 0 if
// there is no such date, and on other servers.
func (s *Server) SuggestedRenewal(c *state.Certificate) (date int64) {
	if t := s.term.Load(); t != nil {
		date, _ = t.renewals.Next(c, t.date())
	}
	return date
}
