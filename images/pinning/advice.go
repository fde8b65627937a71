package pinning

import "github.com/drover-io/drover/state/cause"

// advice returns the remedy for a registry that responds but does not resolve a tag that may exist, or "".
func (q *query) advice() string {
	switch limited := q.answer.Cause == cause.RateLimited; {
	case limited && q.auth.Empty():
		return "try again later, or raise the limit with " + q.loginCommand()
	case limited:
		return "try again later; failed logins can also cause this, so check the credentials"
	case q.answer.Cause == cause.Blocked:
		return "use an image that meets the registry's policy, or ask its administrator"
	case q.answer.Cause == cause.Untrusted:
		return "for a private CA, set ca_file in the registry block of the agents' configuration"
	}
	return ""
}

// adviceLine is like advice, as the last line of a warning.
func (q *query) adviceLine() string {
	if advice := q.advice(); advice != "" {
		return "\n  To fix it: " + advice
	}
	return ""
}
