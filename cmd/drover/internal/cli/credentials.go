package cli

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	// CredentialsVariable is the environment variable that replaces a group of contexts.
	CredentialsVariable = "DROVER_CREDENTIALS"
	// CredentialsPrefix starts the value of CredentialsVariable.
	CredentialsPrefix = "dc1-"
	// InvitationsPrefix starts a token that has an invitation for each region.
	InvitationsPrefix = "dj1-regions."

	maxEncodedRegions      = 64
	maxEncodedRegionsBytes = 1 << 20
)

// RegionAccess is what a user needs to reach one region.
type RegionAccess struct {
	Region     string `json:"r"`
	Address    string `json:"a"` // URLs, separated by commas
	Token      string `json:"t"` // a secret ID, or an invitation
	Authority  string `json:"c,omitempty"`
	ServerName string `json:"s,omitempty"`
	Namespace  string `json:"n,omitempty"`
}

// EncodeRegions returns the regions as one word that starts with prefix. The first region is the default.
func EncodeRegions(prefix string, regions []RegionAccess) string {
	data, _ := json.Marshal(regions) // strings always encode
	return prefix + base64.RawURLEncoding.EncodeToString(data)
}

// DecodeRegions parses the result of EncodeRegions. Its errors contain no secret.
func DecodeRegions(prefix, text string) ([]RegionAccess, error) {
	rest, ok := strings.CutPrefix(strings.TrimSpace(text), prefix)
	if !ok {
		return nil, fmt.Errorf("the value must start with %s", prefix)
	}
	if len(rest) > maxEncodedRegionsBytes {
		return nil, fmt.Errorf("the value is larger than %d bytes", maxEncodedRegionsBytes)
	}

	var regions []RegionAccess
	data, err := base64.RawURLEncoding.DecodeString(rest)
	if err != nil || json.Unmarshal(data, &regions) != nil {
		return nil, errors.New("the value is incomplete or damaged")
	}
	if len(regions) == 0 || len(regions) > maxEncodedRegions {
		return nil, fmt.Errorf("the value must have 1 to %d regions", maxEncodedRegions)
	}

	for i, r := range regions {
		repeated := slices.ContainsFunc(regions[:i], func(x RegionAccess) bool { return x.Region == r.Region })
		if repeated || r.Region == "" || r.Region == allRegions || r.Token == "" {
			return nil, errors.New("each region in the value must have its own name and a token")
		}

		urls, err := ParseAddresses(r.Address, true)
		if err != nil {
			return nil, fmt.Errorf("region %q: %w", r.Region, err)
		}
		regions[i].Address = strings.Join(urls, ",")
	}
	return regions, nil
}

// loadContext sets a.Context. DROVER_CREDENTIALS replaces the saved contexts, unless --context is given.
func (a *App) loadContext() (err error) {
	text := a.Getenv(CredentialsVariable)
	if text == "" || a.contextName != "" {
		a.Context, err = a.ActiveContext()
		return err
	}

	regions, err := DecodeRegions(CredentialsPrefix, text)
	if err != nil {
		return fmt.Errorf("%s: %w\n  Set it to the value that `drover --region '*' acl token create` printed",
			CredentialsVariable, err)
	}

	a.credentials = nil
	for _, r := range regions {
		a.credentials = append(a.credentials, SavedContext{
			Name: r.Region, Group: CredentialsVariable, Region: r.Region, Address: r.Address, Token: r.Token,
			Authority: r.Authority, ServerName: r.ServerName, Namespace: r.Namespace,
		})
	}
	a.Context = a.credentials[0]
	if a.explicitAddress() != "" {
		return nil
	}

	// Nothing says which of the regions another token is for.
	if a.hasConnectionFlags() {
		return fmt.Errorf("--token and the TLS flags require --address or --context while %s is set",
			CredentialsVariable)
	}
	a.hideEnv("TOKEN", "CACERT", "CAPATH", "TLS_SERVER_NAME")
	return nil
}

// contextSource names the origin of the active context in messages.
func (a *App) contextSource() string {
	if a.credentials != nil {
		return fmt.Sprintf("region %q in %s", a.Context.Region, CredentialsVariable)
	}
	return fmt.Sprintf("context %q", a.Context.Name)
}
