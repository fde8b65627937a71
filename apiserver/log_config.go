package apiserver

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const (
	maxLogHeaders     = 16
	maxLogHeaderBytes = 8 << 10
	maxLogCABytes     = 64 << 10
)

func logConfigHandlers() handlers {
	return handlers{
		"operator.logs.read":            read(readLogConfig, nil),
		"operator.logs.set":             withBody(setLogConfig),
		"node-protocol.log-destination": withPeerBody(protoLogDestination),
	}
}

func readLogConfig(_ *call, snap *state.Snapshot) (*api.LogConfig, error) {
	s := snap.LogSettings()
	names := slices.AppendSeq([]string{}, maps.Keys(s.Headers))
	slices.Sort(names)
	return &api.LogConfig{Retention: !s.RetentionOff, Endpoint: s.Endpoint, CACert: s.CACert, Headers: names}, nil
}

func setLogConfig(c *call, req *api.LogConfigRequest) (*api.WriteResponse, error) {
	changesForwarding := req.Endpoint != nil || req.CACert != nil || len(req.Headers) > 0
	switch {
	case !changesForwarding && req.Retention == nil:
		return nil, api.NewError(api.CodeInvalid, "set Retention, Endpoint, CACert or Headers",
			"the request changes no log setting")
	case changesForwarding && !c.grant.Everywhere(api.CapReadLogs):
		err := api.NewError(api.CodeForbidden, "use a token with the policy operator",
			"changing where logs are forwarded requires the capability read-logs in all namespaces")
		c.audit("the log settings", err)
		return nil, err
	}

	old := c.s.b.State.Snapshot().LogSettings()
	next, err := changeLogSettings(old, req)
	if err != nil {
		return nil, err
	}
	if next.Headers, err = c.changeLogHeaders(old, next.Endpoint, req.Headers); err != nil {
		return nil, err
	}

	return c.commit(state.SetLogSettings{
		RequestID: c.requestID, After: old.ModifyIndex, Settings: next, Time: c.s.b.Now(),
	})
}

// changeLogSettings applies all of a request but its headers.
func changeLogSettings(s state.LogSettings, req *api.LogConfigRequest) (_ state.LogSettings, err error) {
	if req.Retention != nil {
		s.RetentionOff = !*req.Retention
	}

	switch {
	case req.Endpoint == nil:
	case *req.Endpoint == "":
		s.Endpoint, s.CACert = "", ""
	default:
		if s.Endpoint, err = parseLogEndpoint(*req.Endpoint); err != nil {
			return s, err
		}
	}

	if req.CACert != nil {
		s.CACert = *req.CACert
	}
	switch {
	case s.CACert == "":
	case !strings.HasPrefix(s.Endpoint, "https:"):
		return s, api.NewError(api.CodeInvalid, "set such an endpoint, or remove the certificate",
			"a CA certificate requires an OTLP endpoint that starts with https://")
	case len(s.CACert) > maxLogCABytes || !onlyCertificates(s.CACert):
		return s, api.NewError(api.CodeInvalid, "", "the CA must be PEM certificates of at most %d KiB, without a key",
			maxLogCABytes>>10)
	}
	return s, nil
}

// parseLogEndpoint returns the URL to store. It is displayed, so it must have no part that usually holds a secret.
func parseLogEndpoint(rawURL string) (string, error) {
	u, err := url.Parse(rawURL)
	if problem := alertURLProblem(rawURL); err != nil || problem != "" {
		return "", api.NewError(api.CodeInvalid, "use a URL such as https://otel.example.com:4318",
			"the OTLP endpoint %s", problem)
	}
	if u.User != nil || strings.ContainsAny(rawURL, "?#") {
		return "", api.NewError(api.CodeInvalid, "put credentials into a header, which is stored encrypted",
			"the OTLP endpoint must not have a user name, a query or a fragment")
	}

	if u.Path == "" || u.Path == "/" {
		u.Path = "/v1/logs"
	}
	return u.String(), nil
}

// onlyCertificates reports whether text has PEM blocks, and each is a valid certificate.
func onlyCertificates(text string) bool {
	valid := 0
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if _, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" {
			valid++
		}
	}
	return valid > 0 && valid == strings.Count(text, "-----BEGIN")
}

// changeLogHeaders returns the encrypted headers for an endpoint: those of old, with the changes.
func (c *call) changeLogHeaders(
	old state.LogSettings, endpoint string, changes map[string]string,
) (map[string]state.SealedKey, error) {
	changes, err := canonicalLogHeaders(changes)
	if err != nil {
		return nil, err
	}

	headers := map[string]state.SealedKey{}
	for _, name := range slices.Sorted(maps.Keys(old.Headers)) {
		if _, changed := changes[name]; changed || endpoint == "" {
			continue
		}
		if logHeaderContext(endpoint, name) != logHeaderContext(old.Endpoint, name) {
			return nil, api.NewError(api.CodeInvalid, "set or remove each header together with the new endpoint",
				"the stored header %s is a secret for %s", name, old.Endpoint)
		}
		headers[name] = old.Headers[name]
	}

	maps.DeleteFunc(changes, func(_, value string) bool { return value == "" })
	switch {
	case len(changes) > 0 && endpoint == "":
		return nil, api.NewError(api.CodeInvalid, "set the endpoint too", "a header requires an OTLP endpoint")
	case len(headers)+len(changes) > maxLogHeaders:
		return nil, api.NewError(api.CodeInvalid, "", "an OTLP endpoint can have at most %d headers", maxLogHeaders)
	}

	for name, value := range changes {
		key, err := c.dataKey()
		if err != nil {
			return nil, err
		}
		sealed, err := c.s.b.Seal(key.Key, logHeaderContext(endpoint, name), []byte(value))
		if err != nil {
			return nil, err
		}
		headers[name] = state.SealedKey{DataKey: key.ID, Sealed: sealed}
	}
	return headers, nil
}

// canonicalLogHeaders validates headers. Its errors quote no invalid name, which may be a misplaced value.
func canonicalLogHeaders(given map[string]string) (map[string]string, error) {
	reserved := strings.Fields(`Accept-Encoding Connection Content-Encoding Content-Length Content-Type Host Te Trailer
		Transfer-Encoding Upgrade`)

	headers := map[string]string{}
	for name, value := range given {
		name = http.CanonicalHeaderKey(name)
		_, duplicate := headers[name]
		switch {
		case !httpguts.ValidHeaderFieldName(name):
			return nil, api.NewError(api.CodeInvalid, "use letters, digits and hyphens", "a header has an invalid name")
		case len(name)+len(value) > maxLogHeaderBytes:
			return nil, api.NewError(api.CodeInvalid, "", "a header exceeds %d KiB", maxLogHeaderBytes>>10)
		case !httpguts.ValidHeaderFieldValue(value):
			return nil, api.NewError(api.CodeInvalid, "", "the header %s contains a control character", name)
		case slices.Contains(reserved, name):
			return nil, api.NewError(api.CodeInvalid, "", "the header %s is reserved for the protocol", name)
		case duplicate:
			return nil, api.NewError(api.CodeInvalid, "", "the header %s is given twice", name)
		}
		headers[name] = value
	}
	return headers, nil
}

// logHeaderContext binds an encrypted header to the scheme, host and port of an endpoint. Stored headers depend on this
// format.
func logHeaderContext(endpoint, name string) string {
	scheme, rest, _ := strings.Cut(endpoint, "://")
	host, _, _ := strings.Cut(rest, "/")
	return strings.Join([]string{"log header", scheme, host, name}, " ")
}

func protoLogDestination(c *call, _ *api.LogDestinationRequest) (*api.LogDestination, error) {
	snap := c.s.b.State.Snapshot()
	s := snap.LogSettings()

	out := &api.LogDestination{Endpoint: s.Endpoint, CACert: s.CACert, Headers: map[string]string{}}
	for name, header := range s.Headers {
		key := cmp.Or(snap.DataKey(header.DataKey), &state.DataKey{})
		value, err := c.s.b.Unseal(key.Key, logHeaderContext(s.Endpoint, name), header.Sealed)
		if err != nil {
			return nil, api.NewError(api.CodeConflict, "set it again", "the header %s is unreadable: %s", name, err)
		}
		out.Headers[name] = string(value)
	}
	return out, nil
}
