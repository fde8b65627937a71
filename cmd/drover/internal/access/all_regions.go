package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"uuid"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// regionAccess returns how other machines reach the region of a, without a token. It fails if the region's response
// would make a value for several regions unusable. The cluster's own CA is included only if withClusterCA is set.
func regionAccess(ctx context.Context, a *cli.App, withClusterCA bool) (cli.RegionAccess, error) {
	info, err := a.CachedClient.AccessInfo(ctx)
	if err != nil {
		return cli.RegionAccess{}, err
	}

	access := cli.RegionAccess{Region: a.RequestedRegion(), Address: serverAddresses(a, info)}
	switch {
	case !info.CustomCertificate && withClusterCA:
		access.Authority = info.CACert
	case info.CustomCertificate && a.Conn != nil: // verify it as this command does
		access.ServerName = a.Conn.Verifier.ServerName
		if !a.Conn.CA.System {
			access.Authority = cli.EncodeCertificates(a.Conn.CA.Certs)
		}
	}

	const maxBytes = 16 << 10
	if _, err := cli.ParseAddresses(access.Address, true); err != nil {
		return access, fmt.Errorf("the addresses of the servers: %w", err)
	}
	if len(access.Address)+len(access.Authority) > maxBytes {
		return access, fmt.Errorf("the addresses and CA certificates are larger than %d bytes", maxBytes)
	}
	return access, nil
}

// homeFirst moves the region of the current context to the front, which makes it the default of the new user.
func homeFirst(a *cli.App, regions []cli.RegionAccess) {
	if i := slices.IndexFunc(regions, func(r cli.RegionAccess) bool { return r.Region == a.Context.Region }); i > 0 {
		regions[0], regions[i] = regions[i], regions[0]
	}
}

// inviteToRegions invites a user to each region, and prints one login command for those that succeeded.
func inviteToRegions(ctx context.Context, a *cli.App, req *api.InvitationRequest) error {
	if req.Role != state.RoleUser {
		return errors.New("a machine joins a single region\n  Select one with --region, or invite a user with --user")
	}

	results, err := cli.EachRegion(ctx, a, 0, func(ctx context.Context, a *cli.App) (cli.RegionAccess, error) {
		access, err := regionAccess(ctx, a, false) // the invitation has the CA's fingerprint
		if err != nil {
			return access, err
		}
		i, err := a.CachedClient.Invite(ctx, req)
		if err != nil {
			return access, err
		}
		if _, err := trust.ParseToken(i.Token); err != nil {
			return access, fmt.Errorf("the new invitation: %w", err)
		}

		access.Token = i.Token
		fmt.Fprintf(a.Err, "Created invitation %s.\n", i.ID)
		warnSignedIn(a, i.Issuer)
		return access, nil
	})
	if err != nil {
		return err
	}

	var regions []cli.RegionAccess
	for _, r := range results {
		if r.Err == nil {
			regions = append(regions, r.Value)
		}
	}

	if len(regions) > 0 {
		homeFirst(a, regions)
		urls, _ := cli.ParseAddresses(regions[0].Address, true) // regionAccess has checked them
		fmt.Fprintf(a.Out, "drover login %s --token %s\n",
			cli.ShellQuote(omitDefaultPort(cli.HostPort(urls[0]), state.DefaultHTTPPort)),
			cli.EncodeRegions(cli.InvitationsPrefix, regions))
	}
	return results.Finish(a)
}

// createdCredentials is the result of `acl token create` in all regions.
type createdCredentials struct {
	Credentials string // for DROVER_CREDENTIALS
	Tokens      []regionToken
}

// regionToken is a new token in one region.
type regionToken struct {
	Region     string
	AccessorID string

	access cli.RegionAccess
	client *api.Client
}

// createCredentials creates a token in each region, and prints those that were created as one value.
func createCredentials(ctx context.Context, a *cli.App, req *api.ACLTokenRequest, s cli.Output) error {
	results, err := cli.EachRegion(ctx, a, 0, func(ctx context.Context, a *cli.App) (regionToken, error) {
		return createRegionToken(ctx, a, req)
	})
	if err != nil {
		return err
	}

	var created createdCredentials
	var regions []cli.RegionAccess
	for _, r := range results {
		if r.Err == nil {
			created.Tokens = append(created.Tokens, r.Value)
			regions = append(regions, r.Value.access)
		}
	}
	if len(regions) == 0 {
		return results.Finish(a)
	}

	homeFirst(a, regions)
	created.Credentials = cli.EncodeRegions(cli.CredentialsPrefix, regions)
	err = s.Print(a.Out, created, func(w io.Writer) error { return writeCredentials(w, created) })
	if err != nil {
		for _, t := range created.Tokens {
			err = revokeUnprinted(ctx, t.client, t.AccessorID, err)
			err = fmt.Errorf("%w (region %s)", err, t.Region)
			t.client.Close()
		}
	}
	return cmp.Or(err, results.Finish(a))
}

func createRegionToken(ctx context.Context, a *cli.App, req *api.ACLTokenRequest) (regionToken, error) {
	c := a.CachedClient
	access, err := regionAccess(ctx, a, true)
	if err != nil {
		return regionToken{}, err
	}
	t, err := c.CreateACLToken(ctx, req)
	if err != nil {
		return regionToken{}, err
	}
	if _, err := uuid.Parse(t.SecretID); err != nil {
		return regionToken{}, errors.New("the secret of the new token is not a UUID")
	}

	warnSignedIn(a, t.Issuer)
	access.Token = t.SecretID
	if scopes := slices.Compact(cli.Names(req.Policies, api.PolicyScope)); len(scopes) == 1 && len(req.Roles) == 0 {
		access.Namespace = scopes[0]
	}
	return regionToken{Region: access.Region, AccessorID: t.AccessorID, access: access, client: c}, nil
}

func writeCredentials(w io.Writer, created createdCredentials) error {
	var rows [][]string
	for _, t := range created.Tokens {
		rows = append(rows, []string{t.Region, t.AccessorID})
	}
	if err := cli.WriteTable(w, "Region|Accessor ID", rows); err != nil {
		return err
	}

	_, err := fmt.Fprintf(w, "\nThe secret will not be shown again. To use it:\n  export %s=%s\n",
		cli.CredentialsVariable, created.Credentials)
	return err
}
