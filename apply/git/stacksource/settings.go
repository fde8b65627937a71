package stacksource

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/forge"
	"github.com/drover-io/drover/apply/git/gitapply"
	"github.com/drover-io/drover/apply/git/gitfetch"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/jobspecs/sops"
	"github.com/drover-io/drover/state"
)

const (
	defaultBranch = "main"
	maxToken      = 4 << 10
)

// Settings is a Git source with its credentials. The zero value stands for a new one.
type Settings struct {
	state.SourceSettings
	Secrets
}

// HostKeyScanner returns the public key that an SSH server presents.
type HostKeyScanner func(gitfetch.URL) (string, error)

// UpdateSettings returns the source of a stack after a request. It calls scan only if the other settings are valid.
//
// It keeps the keys that the repository depends on, and never lets a stored password or token reach another host. It
// checks no permissions, and its errors quote neither URLs nor secrets.
func UpdateSettings(
	stack string, old Settings, req *api.StackFollowRequest, scan HostKeyScanner,
) (Settings, []string, error) {
	s, warnings := merge(old, req)
	remote, err := s.validate()
	if err != nil {
		return Settings{}, nil, err
	}
	if s.Path, err = gitfetch.CleanPath(s.Path); err != nil {
		return Settings{}, nil, err
	}

	if err := s.pinHostKey(remote, req, scan); err != nil {
		return Settings{}, nil, err
	}
	credentials := gitfetch.Remote{URL: s.URL, Insecure: s.Insecure, HostKey: s.HostKey, CACert: s.CACert,
		Username: s.Username, Password: s.Password}
	if err := errs.First(credentials.Check(), s.addKeys(stack, remote)); err != nil {
		return Settings{}, nil, err
	}
	return s, warnings, nil
}

// merge applies the fields of a request. The warnings name the credentials that it has dropped.
func merge(old Settings, req *api.StackFollowRequest) (s Settings, warnings []string) {
	s = old
	s.URL = cmp.Or(req.URL, old.URL)
	s.Branch = cmp.Or(req.Branch, old.Branch, defaultBranch)
	s.Path = cmp.Or(req.Path, old.Path)
	s.Policy = cmp.Or(req.Policy, old.Policy)

	if s.gitServer() != old.gitServer() {
		s.Insecure, s.HostKey, s.ForgeURL = false, "", ""
		s.Username, s.Password = "", ""
		if old.Password != "" && req.Password == nil {
			warnings = append(warnings, "the stored password was removed, because the repository's server has "+
				"changed; pass a new one with --password-stdin")
		}
	}
	set(&s.Args, req.Args)
	set(&s.Insecure, req.Insecure)
	set(&s.Username, req.Username)
	set(&s.Password, req.Password)
	set(&s.CACert, req.CACert)
	set(&s.ForgeURL, req.ForgeURL)

	if old.StatusToken != "" && req.StatusToken == nil && s.forgeServer() != old.forgeServer() {
		s.StatusToken = ""
		warnings = append(warnings, "the stored status token was removed, because the forge's address has changed; "+
			"pass a new one with --status-token")
	}
	set(&s.StatusToken, req.StatusToken)
	s.CommitStatus = s.StatusToken != ""
	return s, warnings
}

func set[T any](field, value *T) {
	if value != nil {
		*field = *value
	}
}

// gitServer returns the scheme, host and port that receive the password.
func (s *Settings) gitServer() string {
	u, _ := gitfetch.ParseURL(s.URL, true) // validate reports the error
	return u.Scheme + "://" + strings.ToLower(u.Host)
}

// forgeServer returns the scheme, host and port that receive the status token, or "" if the settings are invalid.
func (s *Settings) forgeServer() string {
	site, err := forge.Repository{URL: s.URL, ForgeURL: s.ForgeURL}.Site()
	if err != nil {
		return ""
	}
	return site.Scheme + "://" + strings.ToLower(site.Host)
}

func (s *Settings) validate() (remote gitfetch.URL, err error) {
	if s.URL == "" {
		return remote, errors.New("the stack follows no repository yet; add the repository's URL")
	}
	if remote, err = gitfetch.ParseURL(s.URL, s.Insecure); err != nil {
		return remote, err
	}

	switch {
	case s.Policy == "":
		return remote, errors.New("a policy is required; add --policy with the permissions that a push should " +
			"have, such as developer")
	case strings.Contains(s.CACert, "PRIVATE KEY"): // every reader of the stack sees the certificates
		return remote, errors.New("the file of the CA certificate contains a private key; pass only the certificate")
	}
	return remote, errs.First(gitfetch.CheckBranch(s.Branch), gitapply.CheckArgs(s.Args), s.validateForge())
}

func (s *Settings) validateForge() error {
	if s.StatusToken == "" && s.ForgeURL == "" {
		return nil
	}
	site, err := forge.Repository{URL: s.URL, ForgeURL: s.ForgeURL}.Site()
	if err != nil {
		return fmt.Errorf("cannot post commit statuses: %w", err)
	}

	unprintable := func(r rune) bool { return r <= ' ' || r > '~' }
	switch {
	case site.Scheme == "http" && !s.Insecure:
		return errors.New("the forge's URL is not encrypted, which exposes the status token; use HTTPS, or add " +
			"--insecure")
	case len(s.StatusToken) > maxToken || strings.ContainsFunc(s.StatusToken, unprintable):
		return fmt.Errorf("the status token must be one word of at most %d ASCII characters", maxToken)
	}
	return nil
}

// pinHostKey sets HostKey. A pinned key changes only on request.
func (s *Settings) pinHostKey(remote gitfetch.URL, req *api.StackFollowRequest, scan HostKeyScanner) error {
	requested := req.HostKey != "" || req.AcceptHostKey
	pinned, _ := gitfetch.Fingerprint(s.HostKey) // "" if there is none

	switch {
	case remote.Scheme != "ssh" && requested:
		return errors.New("only an SSH URL has a host key")
	case remote.Scheme != "ssh", pinned != "" && !requested, pinned != "" && req.HostKey == pinned:
		return nil
	case req.HostKey != "" && !strings.HasPrefix(req.HostKey, "SHA256:"):
		s.HostKey = strings.TrimSpace(req.HostKey)
		return nil
	}

	key, err := scan(remote)
	if err != nil {
		return err
	}
	if presented, _ := gitfetch.Fingerprint(key); req.HostKey != "" && presented != req.HostKey {
		kind, _, _ := strings.Cut(key, " ")
		return fmt.Errorf("%s presents the %s host key %s, and not the expected one; to pin a key of another type, "+
			"pass the public key instead of its fingerprint", remote.Host, kind, presented)
	}
	s.HostKey = key
	return nil
}

// addKeys generates the keys that the source lacks.
func (s *Settings) addKeys(stack string, remote gitfetch.URL) (err error) {
	s.WebhookSecret = cmp.Or(s.WebhookSecret, NewWebhookSecret())
	if s.AgeIdentity == "" {
		s.AgeIdentity, s.AgeRecipient, err = sops.GenerateKey()
	}
	if err == nil && s.SSHKey == "" && remote.Scheme == "ssh" {
		s.SSHKey, s.DeployKey, err = gitfetch.NewDeployKey("drover-" + stack)
	}
	return err
}

// NewWebhookSecret returns a random secret.
func NewWebhookSecret() string { return rand.Text() }

// HideVariables returns flags of apply without the values of --var, which may be passwords.
func HideVariables(args []string) (out []string) {
	for i, arg := range args {
		assignment, inline := strings.CutPrefix(arg, "--var=")
		isVariable := inline || (i > 0 && args[i-1] == "--var")
		if _, value, _ := strings.Cut(assignment, "="); isVariable && value != "" {
			arg = strings.TrimSuffix(arg, value) + "***"
		}
		out = append(out, arg)
	}
	return out
}
