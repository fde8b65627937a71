package identity

import (
	"crypto/rand"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/drover-io/drover/state"
)

// Claims is the payload of a token.
type Claims struct {
	Namespace string `json:"nomad_namespace"`
	JobID     string `json:"nomad_job_id"` // for a run of a periodic or parameterized job, that of the parent
	AllocID   string `json:"nomad_allocation_id"`
	Task      string `json:"nomad_task"`
	jwt.Claims
}

// Request describes the token to issue.
type Request struct {
	Issuer   string // "" omits the claim
	Region   string
	Job      *state.Job
	Alloc    *state.Alloc
	Task     string
	Identity *state.WorkloadIdentity
}

// alwaysValid, the start of 2000, is the nbf of a token without a TTL. Such a token is never renewed, so it would keep
// the date of a wrong clock.
const alwaysValid jwt.NumericDate = 946684800

// NewClaims returns the claims of a token that is issued at the given wall-clock time.
func NewClaims(r Request, now time.Time) *Claims {
	c := &Claims{Namespace: r.Alloc.Namespace, JobID: r.Job.IdentityID(), AllocID: r.Alloc.ID,
		Task: r.Task}
	c.Subject = strings.Join([]string{r.Region, c.Namespace, c.JobID, r.Alloc.TaskGroup, r.Task, r.Identity.Name}, ":")
	c.ID, c.Issuer, c.Audience = rand.Text(), r.Issuer, r.Identity.Audiences()
	c.IssuedAt, c.NotBefore = jwt.NewNumericDate(now), new(alwaysValid)
	if r.Identity.TTL > 0 {
		c.NotBefore, c.Expiry = c.IssuedAt, jwt.NewNumericDate(now.Add(r.Identity.TTL))
	}
	return c
}

// Expired reports whether the token has expired at the given wall-clock time.
func (c *Claims) Expired(now time.Time) bool { return c.Expiry != nil && !now.Before(c.Expiry.Time()) }

// IsToken reports whether a credential has the form of a JSON Web Token, which the secret of an ACL token never has.
func IsToken(credential string) bool {
	return strings.HasPrefix(credential, "eyJ") && strings.Count(credential, ".") == 2
}
