package cli

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
)

const (
	// maxRenewRetryDelay limits the delay between attempts in a region that is unreachable.
	maxRenewRetryDelay = time.Hour
	// refusedRenewalDelay is the delay after a region has refused a renewal.
	refusedRenewalDelay = 24 * time.Hour
)

// renewal is the schedule on which commands for other regions renew the token of a context.
type renewal struct {
	Tried   time.Time     `json:"tried,omitzero"`
	Wait    time.Duration `json:"wait,omitempty"` // from Tried until the next attempt
	Renewed time.Time     `json:"renewed,omitzero"`
	Period  time.Duration `json:"period,omitempty"` // the token's lifetime; 0 if it is unknown
}

// due is also true after the clock was set back, because an early renewal does no harm.
func (r renewal) due(now time.Time) bool { return now.Before(r.Tried) || now.Sub(r.Tried) >= r.Wait }

// after returns the schedule that follows an attempt.
func (r renewal) after(now time.Time, token *api.ACLTokenView, err error) renewal {
	switch {
	case err == nil && token.RenewalPeriod > 0:
		return renewal{Tried: now, Wait: token.RenewalPeriod / 10, Renewed: now, Period: token.RenewalPeriod}
	case err == nil, !IsTemporary(err):
		return renewal{Tried: now, Wait: refusedRenewalDelay}
	}

	r.Tried, r.Wait = now, min(max(2*r.Wait, renewRetryDelay), maxRenewRetryDelay)
	if r.Period > 0 {
		r.Wait = min(r.Wait, r.Period/10)
	}
	return r
}

// RenewGroup renews the tokens of the other regions in the group, and finishes their deferred logins, so that they work
// when the user's usual region fails. Call it after a command. It contacts only the regions that are due.
func (a *App) RenewGroup(ctx context.Context) {
	if a.Conn == nil || !a.grouped() || !a.UsesSavedContext() || a.CurrentToken() != a.Context.Token {
		return
	}
	members, err := a.group()
	if err != nil {
		return // a command that needs the damaged context reports it
	}

	warnings := make([]string, len(members))
	var wg sync.WaitGroup
	for i, c := range members {
		if c.Name != a.Context.Name && c.Token != "" && c.Renewal.due(time.Now()) {
			wg.Go(func() { warnings[i] = a.renewContext(ctx, c) })
		}
	}
	wg.Wait()

	for _, text := range warnings {
		fmt.Fprint(a.Err, text)
	}
}

// renewContext renews the token of another context, and returns a warning if the user is losing access to its region.
func (a *App) renewContext(ctx context.Context, c SavedContext) (warning string) {
	// A read-only context is always due, so it follows the renewals of the active one.
	err := a.UpdateContext(c.Name, func(saved *SavedContext) { saved.Renewal.Tried = time.Now() })
	if err != nil && !a.Conn.renewed.Load() {
		return ""
	}

	token, err := a.InContext(c).renewOnce(ctx)
	_ = a.UpdateContext(c.Name, func(saved *SavedContext) { // best effort, as above
		if saved.Token == c.Token {
			saved.Renewal = c.Renewal.after(time.Now(), token, err)
		}
	})

	halfSpent := c.Renewal.Period > 0 && time.Since(c.Renewal.Renewed) > c.Renewal.Period/2
	if atRisk := err != nil && IsTemporary(err) && halfSpent; !atRisk && !errors.Is(err, api.ErrForbidden) {
		return ""
	}

	advice := "; try `drover --context " + c.Name + " acl token renew`"
	if errors.Is(err, api.ErrForbidden) {
		advice = "" // another attempt cannot help
	}
	return fmt.Sprintf("Warning: your login to region %s was not renewed (%s)%s.\n", c.Region,
		OneLine(BriefError(err)), advice)
}

// renewOnce renews the token with a client that it closes afterwards.
func (a *App) renewOnce(ctx context.Context) (*api.ACLTokenView, error) {
	client, err := a.Client()
	if err != nil {
		return nil, err
	}
	defer func() { go client.Close() }() // ends when the probes of silent servers have timed out

	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	return client.RenewACLToken(ctx)
}
