package condition

import "github.com/drover-io/drover/state"

// AlertName returns the name of a problem's alert. One machine can have several conditions, so each code is an alert.
// Failures in a node's fingerprint keep the names that older servers send, on which receivers' rules depend.
func AlertName(p *state.Problem) string {
	if p.Condition == "" || KindOf(p.Condition).InFingerprint {
		return p.Kind
	}
	return string(p.Condition)
}
