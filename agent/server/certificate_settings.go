package server

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/ingress/acme"
	"github.com/drover-io/drover/ingress/certplan"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

const maxCredentialBytes = 16 << 10

func certificateOptions(cfg config.Ingress) certplan.Options {
	o := certplan.Options{Resolvers: cfg.HasACME(), DNS: cfg.ACMEDNS.Provider != ""}
	o.DNSDomains, o.Wildcards = cfg.ACMEDNS.Names()
	return o
}

// jobWarnings returns the scheduler's warnings about a job, and those that depend on this server's ACME settings.
func (s *Server) jobWarnings(snap *state.Snapshot, job *state.Job) []string {
	cfg := s.agent.Config()
	return slices.Concat(sched.Warnings(snap, job), s.scalingWarner.Warnings(snap, job),
		certificateOptions(cfg.Ingress).Warnings(snap, job),
		unpairedWarnings(snap, job, cmp.Or(snap.RegionName(), cfg.Region)))
}

// authority returns the configured CA.
func (s *Server) authority(cfg config.ACME) acme.Authority {
	ca := acme.Authority{Directory: cmp.Or(cfg.Directory, acme.LetsEncrypt), Email: cfg.Email, CAFile: cfg.CAFile}
	if cfg.EABKeyID != "" {
		ca.ExternalAccount = &acme.ExternalAccount{KeyID: cfg.EABKeyID,
			HMACKey: s.credential("ingress.acme.eab.hmac_key", cfg.EABKey, cfg.VariableNamespace)}
	}
	return ca
}

// dnsProvider returns the configured solver of DNS-01 challenges.
func (s *Server) dnsProvider(cfg config.Ingress) *acme.DNS {
	c := cfg.ACMEDNS
	d := &acme.DNS{Resolvers: c.Resolvers, Nameservers: c.Nameservers, Delay: c.PropagationDelay,
		Timeout: c.PropagationTimeout, SkipCheck: c.SkipPropagationCheck}
	if c.Secret != (config.Credential{}) {
		d.Secret = s.credential("ingress.acme.dns.secret", c.Secret, cfg.ACME.VariableNamespace)
	}
	switch c.Provider {
	case config.DNSCloudflare:
		d.Provider = acme.Cloudflare{URL: c.URL}
	case config.DNSRFC2136:
		d.Provider = acme.RFC2136{Server: c.Server, Key: c.TSIGKey, Algorithm: c.TSIGAlgorithm}
	case config.DNSWebhook:
		d.Provider = acme.Webhook{URL: c.URL, Username: c.Username, Raw: c.Raw}
	}
	return d
}

// credential returns a function that reads a secret on each use, so that it can be replaced without a reload. key is
// the prefix of its two configuration keys.
func (s *Server) credential(key string, c config.Credential, namespace string) acme.Secret {
	source, read := key+"_file", func() (string, error) { return readCredentialFile(c.File) }
	if c.Variable != "" {
		source, read = key+"_variable", func() (string, error) {
			return readCredentialVariable(s.store.Snapshot(), cmp.Or(namespace, state.NamespaceDefault), c.Variable)
		}
	}
	return func() (string, error) {
		text, err := read()
		if err != nil {
			return "", fmt.Errorf("read %s on server %s: %w", source, s.cfg.Name, err)
		}
		secret := strings.TrimSpace(text)
		if secret == "" || len(text) > maxCredentialBytes || strings.ContainsAny(secret, "\r\n") {
			return "", fmt.Errorf("%s on server %s must contain only the secret, on one line", source, s.cfg.Name)
		}
		return secret, nil
	}
}

func readCredentialFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxCredentialBytes+1))
	return string(text), err
}

// readCredentialVariable returns the item that a reference of the form PATH#ITEM or PATH names. Its errors omit the
// reference, because users of other namespaces see them.
func readCredentialVariable(snap *state.Snapshot, namespace, reference string) (string, error) {
	path, item, _ := strings.Cut(reference, "#")
	row := snap.Variable(namespace, path)
	if row == nil {
		return "", errors.New("the variable does not exist; create it with `drover var put`")
	}
	v, err := apiserver.DecryptVariable(snap, row, trust.Open)
	if err != nil {
		return "", errors.New("the variable cannot be decrypted; write it again")
	}
	for name, value := range v.Items {
		if name == item || item == "" && len(v.Items) == 1 {
			return value, nil
		}
	}
	return "", errors.New("the variable does not have that item; name one as PATH#ITEM")
}
