package traefik

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// TLSOptions are requirements on the TLS connection of a request. Numbers are those of package crypto/tls.
type TLSOptions struct {
	Name         string
	ClientAuth   int      `json:",omitempty"` // a tls.ClientAuthType
	CAs          string   `json:",omitempty"` // PEM certificates that client certificates must chain to
	MinVersion   uint16   `json:",omitempty"` // 0 means TLS 1.2
	MaxVersion   uint16   `json:",omitempty"`
	CipherSuites []uint16 `json:",omitempty"` // for TLS 1.2 and earlier
	Curves       []uint16 `json:",omitempty"`
	ALPN         []string `json:",omitempty"`
	SNIStrict    bool     `json:",omitempty"` // reject server names that no certificate covers
	NoTickets    bool     `json:",omitempty"` // disable session tickets
}

// DefaultTLSOptions is the name of the options that apply to routes which name none.
const DefaultTLSOptions = "default"

// RequiresCertificate reports whether clients without a certificate are rejected.
func (t *TLSOptions) RequiresCertificate() bool {
	return t.ClientAuth == int(tls.RequireAnyClientCert) || t.ClientAuth == int(tls.RequireAndVerifyClientCert)
}

// ClientTLS configures the TLS connections to a Target. Certificates and keys are PEM.
type ClientTLS struct {
	CA         string `json:",omitempty"` // "" means the node's CAs
	Cert, Key  string `json:",omitempty"`
	SkipVerify bool   `json:",omitempty"`
}

// PassClientCert describes the client's certificate to the backend in request headers.
type PassClientCert struct {
	PEM  bool     `json:",omitempty"`
	Info []string `json:",omitempty"` // the selected fields, such as "notafter" or "subject.commonname"
}

// ParseTLSOptions parses one entry of tls.options.
func ParseTLSOptions(o *Options, name string) *TLSOptions {
	t := &TLSOptions{Name: name, CAs: o.Text("clientauth.cafiles"), SNIStrict: o.Bool("snistrict"),
		NoTickets: o.Bool("disablesessiontickets"), ALPN: o.List("alpnprotocols")}
	o.Text("preferserverciphersuites") // has no effect in Traefik either
	o.Text("clientauth")               // an empty block
	versions := map[string]uint16{"": 0, "versiontls10": tls.VersionTLS10, "versiontls11": tls.VersionTLS11,
		"versiontls12": tls.VersionTLS12, "versiontls13": tls.VersionTLS13}
	t.MinVersion = lookUp(o, "minVersion", o.Text("minversion"), versions)
	t.MaxVersion = lookUp(o, "maxVersion", o.Text("maxversion"), versions)
	t.ClientAuth = int(lookUp(o, "clientAuthType", o.Text("clientauth.clientauthtype"), map[string]tls.ClientAuthType{
		"": tls.NoClientCert, "noclientcert": tls.NoClientCert, "requestclientcert": tls.RequestClientCert,
		"requireanyclientcert": tls.RequireAnyClientCert, "verifyclientcertifgiven": tls.VerifyClientCertIfGiven,
		"requireandverifyclientcert": tls.RequireAndVerifyClientCert}))
	if t.CAs != "" && o.Text("clientauth.clientauthtype") == "" {
		t.ClientAuth = int(tls.RequireAndVerifyClientCert)
	}
	if t.ClientAuth >= int(tls.VerifyClientCertIfGiven) {
		o.Require(t.CAs != "", "clientAuth.caFiles")
	}
	checkCAs(o, "clientAuth.caFiles", t.CAs)
	if names := o.List("ciphersuites"); len(names) > 0 {
		suites := cipherSuites()
		for _, name := range names {
			t.CipherSuites = append(t.CipherSuites, lookUp(o, "cipherSuites", name, suites))
		}
	}
	curves := map[string]tls.CurveID{"curvep256": tls.CurveP256, "secp256r1": tls.CurveP256,
		"curvep384": tls.CurveP384, "secp384r1": tls.CurveP384, "curvep521": tls.CurveP521, "secp521r1": tls.CurveP521,
		"x25519": tls.X25519, "x25519mlkem768": tls.X25519MLKEM768}
	for _, name := range o.List("curvepreferences") {
		t.Curves = append(t.Curves, uint16(lookUp(o, "curvePreferences", name, curves)))
	}
	return t
}

func lookUp[T any](o *Options, option, name string, values map[string]T) T {
	value, known := values[stabletext.ToLower(name)]
	if !known {
		o.Failf("%s: unknown value %.64q", option, name)
	}
	return value
}

// cipherSuites returns the IDs of cipher suites by their names in lower case.
func cipherSuites() map[string]uint16 {
	all := map[string]uint16{
		"tls_ecdhe_rsa_with_chacha20_poly1305":   tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305,
		"tls_ecdhe_ecdsa_with_chacha20_poly1305": tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305,
		"tls_fallback_scsv":                      tls.TLS_FALLBACK_SCSV,
	}
	for _, s := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		all[stabletext.ToLower(s.Name)] = s.ID
	}
	return all
}

func checkCAs(o *Options, option, text string) {
	if text != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(text)) {
		o.Failf("%s contains no PEM certificate; only `drover ingress config put` reads files", option)
	}
}

// parseClientTLS parses the tls block of a middleware. It returns nil if the block sets nothing.
func parseClientTLS(o *Options) *ClientTLS {
	o.Text("tls")
	o.Text("tls.caoptional") // has no effect in Traefik either
	c := ClientTLS{CA: o.Text("tls.ca"), Cert: o.Text("tls.cert"), Key: o.Text("tls.key"),
		SkipVerify: o.Bool("tls.insecureskipverify")}
	if c == (ClientTLS{}) {
		return nil
	}
	checkCAs(o, "tls.ca", c.CA)
	// The proxy parses the pair, which takes too long to repeat for every route.
	if c.Cert+c.Key != "" && (!strings.Contains(c.Cert, "-----BEGIN") || !strings.Contains(c.Key, "-----BEGIN")) {
		o.Failf("tls.cert and tls.key must both be PEM; only `drover ingress config put` reads files")
	}
	return &c
}

// ParsePassClientCert parses a passtlsclientcert middleware.
func ParsePassClientCert(o *Options) *PassClientCert {
	p := &PassClientCert{PEM: o.Bool("pem")}
	fields := []string{"notafter", "notbefore", "sans", "serialnumber", "subject.organizationalunit"}
	for _, part := range []string{"commonname", "country", "domaincomponent", "locality", "organization", "province",
		"serialnumber"} {
		fields = append(fields, "subject."+part, "issuer."+part)
	}
	for _, field := range fields {
		if o.Bool("info." + field) {
			p.Info = append(p.Info, field)
		}
	}
	return p
}
