package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"uuid"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/errs"
)

// regionLoginTimeout is how long a login waits for a region before it keeps the invitation for later.
const regionLoginTimeout = 10 * time.Second

// regionLogin is the login to one of several regions.
type regionLogin struct {
	app   *cli.App // its Context is the one to save
	token *api.ACLTokenView
	err   error
}

// loginToRegions redeems an invitation in each region, and saves a group of contexts. The names and addresses of the
// regions come from the token, never from a response.
func loginToRegions(ctx context.Context, a *cli.App, address, token, name string) error {
	regions, err := cli.DecodeRegions(cli.InvitationsPrefix, token)
	if err != nil {
		return fmt.Errorf("--token: %w\n  Copy the whole line that `drover invite` printed", err)
	}
	if err := moveToFront(regions, address); err != nil {
		return err
	}
	if ca, _ := a.ExplicitCA(false); ca.Explicit || a.ServerName != "" {
		return errors.New("the TLS flags apply to a single cluster\n  Omit them: the invitation has the settings of " +
			"each region")
	}

	contexts, err := planContexts(a, regions, name)
	if err != nil {
		return err
	}

	logins := make([]regionLogin, len(contexts))
	var wg sync.WaitGroup
	for i, c := range contexts {
		logins[i].app = a.InContext(c)
		wg.Go(func() { logins[i].redeem(ctx) })
	}
	wg.Wait()

	return saveLogins(a, logins)
}

// moveToFront makes the region with the given address the first.
func moveToFront(regions []cli.RegionAccess, address string) error {
	urls, err := loginURLs(address)
	if err != nil {
		return err
	}

	i := slices.IndexFunc(regions, func(r cli.RegionAccess) bool {
		return slices.Contains(cli.Names(strings.Split(r.Address, ","), cli.HostPort), cli.HostPort(urls[0]))
	})
	if i < 0 {
		return fmt.Errorf("the invitation has the addresses of its regions, and %s is not one of them\n  Run the "+
			"line that `drover invite` printed; change an address afterwards with `drover context set`", address)
	}
	regions[0], regions[i] = regions[i], regions[0]
	return nil
}

// planContexts returns the context for each invitation. A repeated login reuses its contexts. Without a name, no other
// context is replaced.
func planContexts(a *cli.App, regions []cli.RegionAccess, name string) ([]cli.SavedContext, error) {
	saved, err := a.Contexts()
	if err != nil {
		return nil, err
	}

	group := name
	contexts := make([]cli.SavedContext, len(regions))
	taken := cli.Names(saved, func(c cli.SavedContext) string { return c.Name })
	for i, r := range regions {
		invitation, err := trust.ParseToken(r.Token)
		if err != nil {
			return nil, fmt.Errorf("region %s: %w", r.Region, err)
		}

		id := r.Region + "/" + invitation.ID
		if j := slices.IndexFunc(saved, func(c cli.SavedContext) bool { return c.InvitationID == id }); j >= 0 {
			contexts[i], group = saved[j], cmp.Or(group, saved[j].Group)
			continue
		}

		contexts[i] = cli.SavedContext{
			Name: name + "-" + r.Region, Region: r.Region, Address: r.Address, ServerName: r.ServerName,
			Authority: r.Authority, Token: uuid.New().String(), Invitation: r.Token, InvitationID: id,
		}
		if name == "" {
			contexts[i].Name = unusedName(r.Region, taken)
			taken = append(taken, contexts[i].Name)
		}
	}

	group = cmp.Or(group, newGroupName(saved, contexts))
	for i := range contexts {
		contexts[i].Group = group
		if err := errs.First(checkWritable(a, contexts[i].Name), checkGroup(a, contexts[i])); err != nil {
			return nil, err
		}
	}
	return contexts, nil
}

func (l *regionLogin) redeem(ctx context.Context) {
	if l.app.Context.Invitation == "" {
		return // an earlier run of the same login has succeeded here
	}

	ctx, cancel := context.WithTimeout(ctx, regionLoginTimeout)
	defer cancel()
	invitation, _ := trust.ParseToken(l.app.Context.Invitation) // planContexts has checked it
	l.token, l.err = l.app.Redeem(ctx, invitation)
}

// saveLogins saves the contexts of the regions that accepted the login or may do so later, and switches to the first
// that works.
func saveLogins(a *cli.App, logins []regionLogin) error {
	first := slices.IndexFunc(logins, func(l regionLogin) bool { return l.err == nil })
	if unlock, err := a.LockContexts(); err == nil { // proceed without the lock if necessary: the invitations are spent
		defer unlock()
	}

	var failed []string
	for _, l := range logins {
		c := l.app.Context
		keep := l.err == nil || first >= 0 && cli.IsTemporary(l.err)
		err := l.err
		if keep {
			c.Namespace = cmp.Or(c.Namespace, logins[first].app.Context.Namespace)
			err = a.WriteContext(c)
		}

		switch {
		case err != nil:
			failed = append(failed, c.Region)
			fmt.Fprintf(a.Err, "Error: region %s: %s\n", c.Region, cli.FormatError(l.app, err))
		case l.err != nil:
			fmt.Fprintf(a.Err, "Warning: region %s is not available: %s\n  Context %q keeps the invitation, and the "+
				"first command that reaches the region before it expires logs in.\n",
				c.Region, cli.OneLine(cli.BriefError(l.err)), c.Name)
		case l.token == nil:
			fmt.Fprintf(a.Out, "Already logged in to region %s with context %q.\n", c.Region, c.Name)
		default:
			fmt.Fprintf(a.Out, "Logged in to region %s as %s (%s) with context %q.\n", c.Region,
				cli.OneLine(l.token.Name), cli.OneLine(strings.Join(l.token.Policies, ", ")), c.Name)
		}
	}

	if first >= 0 {
		current := logins[first].app.Context
		if err := a.SetCurrentContext(current.Name); err != nil {
			return err
		}
		fmt.Fprintf(a.Out, "Commands now use region %s. Select another with --region.\n", current.Region)
	}
	if len(failed) > 0 {
		return fmt.Errorf("the login failed in %s", cli.Join(failed))
	}
	return nil
}
