package acme

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/ingress/certplan"
	"github.com/drover-io/drover/state"
)

const maxCredentialBytes = 16 << 10

// PlanOptions returns the settings that determine which certificates the cluster needs.
func PlanOptions(cfg config.Ingress) certplan.Options {
	o := certplan.Options{Resolvers: cfg.HasACME(), DNS: cfg.ACMEDNS.Provider != ""}
	o.DNSDomains, o.Wildcards = cfg.ACMEDNS.Names()
	return o
}

// authority returns the configured CA.
func (c *Controller) authority(cfg config.ACME) Authority {
	ca := Authority{Directory: cmp.Or(cfg.Directory, LetsEncrypt), Email: cfg.Email, CAFile: cfg.CAFile}
	if cfg.EABKeyID != "" {
		ca.ExternalAccount = &ExternalAccount{KeyID: cfg.EABKeyID,
			HMACKey: c.credential("ingress.acme.eab.hmac_key", cfg.EABKey, cfg.VariableNamespace)}
	}
	return ca
}

// dnsProvider returns the configured solver of DNS-01 challenges.
func (c *Controller) dnsProvider(cfg config.Ingress) *DNS {
	dns := cfg.ACMEDNS
	d := &DNS{Resolvers: dns.Resolvers, Nameservers: dns.Nameservers, Delay: dns.PropagationDelay,
		Timeout: dns.PropagationTimeout, SkipCheck: dns.SkipPropagationCheck}
	if dns.Secret != (config.Credential{}) {
		d.Secret = c.credential("ingress.acme.dns.secret", dns.Secret, cfg.ACME.VariableNamespace)
	}
	switch dns.Provider {
	case config.DNSCloudflare:
		d.Provider = Cloudflare{URL: dns.URL}
	case config.DNSRFC2136:
		d.Provider = RFC2136{Server: dns.Server, Key: dns.TSIGKey, Algorithm: dns.TSIGAlgorithm}
	case config.DNSWebhook:
		d.Provider = Webhook{URL: dns.URL, Username: dns.Username, Raw: dns.Raw}
	}
	return d
}

// credential returns a function that reads a secret on each use, so that it can be replaced without a reload. key is
// the prefix of its two configuration keys.
func (c *Controller) credential(key string, from config.Credential, namespace string) Secret {
	source, read := key+"_file", func() (string, error) { return readCredentialFile(from.File) }
	if from.Variable != "" {
		source, read = key+"_variable", func() (string, error) {
			return c.readCredentialVariable(cmp.Or(namespace, state.NamespaceDefault), from.Variable)
		}
	}
	return func() (string, error) {
		text, err := read()
		if err != nil {
			return "", fmt.Errorf("read %s on server %s: %w", source, c.ServerName, err)
		}
		secret := strings.TrimSpace(text)
		if secret == "" || len(text) > maxCredentialBytes || strings.ContainsAny(secret, "\r\n") {
			return "", fmt.Errorf("%s on server %s must contain only the secret, on one line", source, c.ServerName)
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
func (c *Controller) readCredentialVariable(namespace, reference string) (string, error) {
	snap := c.Store.Snapshot()
	path, item, _ := strings.Cut(reference, "#")
	row := snap.Variable(namespace, path)
	if row == nil {
		return "", errors.New("the variable does not exist; create it with `drover var put`")
	}
	v, err := c.Decrypt(snap, row)
	if err != nil {
		return "", errors.New("the variable cannot be decrypted; write it again")
	}
	for name, value := range v.Items {
		if name == item || (item == "" && len(v.Items) == 1) {
			return value, nil
		}
	}
	return "", errors.New("the variable does not have that item; name one as PATH#ITEM")
}
