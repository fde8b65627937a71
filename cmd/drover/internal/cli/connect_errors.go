package cli

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/cmd/drover/internal/failover"
	"github.com/drover-io/drover/state"
)

// explainConnection formats a certificate error or a failure of all servers. It returns "" for other errors.
func (a *App) explainConnection(err error) string {
	hint := a.certificateHint(err)
	var failoverErr *failover.Error
	if !errors.As(err, &failoverErr) || len(failoverErr.Failures) < 2 {
		if hint == "" {
			return ""
		}
		return fmt.Sprintf("cannot verify the certificate of %s (%s): %s\n  %s", a.Target.URL, a.Target.Source,
			certificateError(err), hint)
	}
	text := fmt.Sprintf("none of the %d servers of %s is available", len(failoverErr.Failures), a.Target.Source)
	for _, f := range failoverErr.Failures {
		text += fmt.Sprintf("\n    %s: %s", f.Addr, certificateError(f.Err))
	}
	switch {
	case hint != "":
	case a.Target.context && a.credentials == nil:
		hint = "Check the network. If all servers were replaced, set a new address: drover context set " +
			a.Context.Name +
			" --address <URL>"
	default:
		hint = "Check the network and the addresses"
	}
	return text + "\n  " + hint
}

// missingPortHint returns a hint if addr has no port, or "" otherwise.
func missingPortHint(addr string) string {
	u, err := url.Parse(addr)
	if err != nil || u.Hostname() == "" || u.Port() != "" || u.Scheme != "http" && u.Scheme != "https" {
		return ""
	}
	port := state.DefaultHTTPPort
	return fmt.Sprintf("the address has no port, and agents use %d by default: try %s://%s:%d",
		port, u.Scheme, u.Host, port)
}

// certificateError returns the message of the x509 error in err, without details of mismatched signatures. For other
// errors it returns err's message.
func certificateError(err error) string {
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	switch {
	case IsUnknownCA(err):
		return "x509: certificate signed by unknown authority"
	case errors.As(err, &name):
		return name.Error()
	case errors.As(err, &invalid):
		return invalid.Error()
	}
	return err.Error()
}

// IsUnknownCA reports whether err was caused by a certificate from an untrusted CA.
func IsUnknownCA(err error) bool {
	return errors.As(err, &x509.UnknownAuthorityError{}) || errors.As(err, &x509.SystemRootsError{})
}

// certificateHint returns a hint for a rejected certificate, or "" for other errors.
func (a *App) certificateHint(err error) string {
	if a.Conn == nil {
		return ""
	}
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	switch ca := a.Conn.CA; {
	case IsUnknownCA(err) && ca.Source == "" && ca.Explicit: // `drover login --ci`
		return printCAHint + ".\n  Pass that file with --ca-cert or DROVER_CACERT"
	case IsUnknownCA(err) && ca.Source == "":
		return printCAHint + ".\n  Pass that file with --ca-cert or DROVER_CACERT, or use `drover login`"
	case IsUnknownCA(err):
		fix := "Replace the certificate in " + ca.Source + " with that output"
		if !ca.Explicit {
			fix = "Save it with: drover context set " + a.Context.Name + " --ca-cert <file>"
		}
		return "The CA certificate in " + ca.Source +
			" belongs to another cluster, or was revoked by `drover operator ca rotate --distrust`.\n  " +
			printCAHint + ".\n  " + fix
	case errors.As(err, &name):
		text := "Use one of the certificate's names in the address, or set it with --tls-server-name or " +
			"DROVER_TLS_SERVER_NAME"
		if name.Certificate != nil && name.Certificate.VerifyHostname(trust.ServerName) == nil {
			text += "; every server has the name " + trust.ServerName
		}
		return text
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return "Check the clocks of this machine and the server, and run `drover health` on a server"
	case errors.As(err, &invalid):
		return "Check that --ca-cert or DROVER_CACERT points to the CA certificate. " + printCAHint
	}
	return ""
}

// CurlTLSOptions returns the options that make curl trust the same CAs as this command, where that is possible.
func (a *App) CurlTLSOptions() string {
	if a.Conn == nil || !strings.HasPrefix(a.Target.URL, "https:") {
		return ""
	}
	switch from := a.Conn.CA.Source; {
	case from == "--ca-cert":
		return " --cacert " + ShellQuote(a.caCert)
	case strings.HasSuffix(from, "_CACERT"):
		return ` --cacert "$` + from + `"`
	}
	return ""
}
