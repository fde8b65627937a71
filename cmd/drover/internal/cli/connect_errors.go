package cli

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/internal/failover"
	"github.com/drover-io/drover/trust"
)

// explainConnection formats an error of several servers or of a certificate; "" for any other.
func (a *App) explainConnection(err error) string {
	next := a.certificateAdvice(err)
	var all *failover.Error
	if !errors.As(err, &all) || len(all.Failures) < 2 {
		if next == "" {
			return ""
		}
		return fmt.Sprintf("cannot verify the certificate of %s (%s): %s\n  %s", a.Target.URL, a.Target.Source,
			certificateError(err), next)
	}
	text := fmt.Sprintf("none of the %d servers of %s can be used", len(all.Failures), a.Target.Source)
	for _, f := range all.Failures {
		text += fmt.Sprintf("\n    %s: %s", f.Addr, certificateError(f.Err))
	}
	switch {
	case next != "":
	case a.Target.context:
		next = "Check the network. If all servers were replaced, name a new one: drover context set " + a.Context.Name +
			" --address <URL>"
	default:
		next = "Check the network and the addresses"
	}
	return text + "\n  " + next
}

// missingPort is the advice for an unreachable address that has no port; "" for any other.
func missingPort(addr string) string {
	u, err := url.Parse(addr)
	if err != nil || u.Hostname() == "" || u.Port() != "" || u.Scheme != "http" && u.Scheme != "https" {
		return ""
	}
	port := config.Default().Ports.HTTP
	return fmt.Sprintf("the address has no port, and agents use %d by default: try %s://%s:%d",
		port, u.Scheme, u.Host, port)
}

// fromOlderAgent reports whether an agent does not know a path or a field that a command sent.
func fromOlderAgent(e *api.Error) bool {
	return e.Code == api.CodeNoRoute && strings.HasPrefix(e.Message, "there is no path ") ||
		e.Code == api.CodeInvalid && e.Next == "" && strings.HasPrefix(e.Message, "the body has an unknown field ")
}

// certificateError is the x509 error in err, without the details of signatures that do not match; else err.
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

// certificateAdvice says what to do about a certificate that was refused; "" for other errors.
func (a *App) certificateAdvice(err error) string {
	if a.Conn == nil {
		return ""
	}
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	switch ca := a.Conn.CA; {
	case IsUnknownCA(err) && ca.Source == "":
		return printCAAdvice + ".\n  Name that file with --ca-cert or DROVER_CACERT, or use `drover login`"
	case IsUnknownCA(err):
		fix := "Replace the one in " + ca.Source + " with it"
		if !ca.Explicit {
			fix = "Save it with: drover context set " + a.Context.Name + " --ca-cert <file>"
		}
		return "The CA certificate in " + ca.Source + " is another cluster's, or was revoked by " +
			"`drover operator ca rotate --distrust`.\n  " + printCAAdvice + ".\n  " + fix
	case errors.As(err, &name):
		text := "Use one of the certificate's names in the address, or set it with --tls-server-name or " +
			"DROVER_TLS_SERVER_NAME"
		if name.Certificate != nil && name.Certificate.VerifyHostname(trust.ServerName) == nil {
			text += "; every server has the name " + trust.ServerName
		}
		return text
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return "Check the clocks of this machine and of the server, and `drover health` on a server"
	case errors.As(err, &invalid):
		return "Check that --ca-cert or DROVER_CACERT names the CA certificate: " + printCAAdvice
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
		return " --cacert " + humanize.ShellQuote(a.caCert)
	case strings.HasSuffix(from, "_CACERT"):
		return ` --cacert "$` + from + `"`
	}
	return ""
}
