package containerd

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
	"unicode"

	remoteserrors "github.com/containerd/containerd/v2/core/remotes/errors"
	"github.com/containerd/errdefs"

	"github.com/drover-io/drover/jobspecs/taskconfig"
)

const (
	maxRefusalBody = 16 << 10 // bytes
	maxReason      = 300      // characters
	// reasonTimeout limits the wait for the body of a refusal.
	reasonTimeout = 2 * time.Second
)

// refusal is a response with a status of 400 or more.
type refusal struct {
	status     int
	reason     string        // from its body, and safe to print; may be empty
	retryAfter time.Duration // 0 if it names none
	token      bool          // it is the token service's
}

func (r *refusal) Error() string {
	return strings.TrimSpace(fmt.Sprintf("%d %s", r.status, http.StatusText(r.status))) + r.quote()
}

// quote returns the reason as the end of a message. r may be nil.
func (r *refusal) quote() string {
	if r == nil || r.reason == "" {
		return ""
	}
	return ` (the registry says: "` + r.reason + `")`
}

// isChallenge reports whether a response only asks for the credentials that the request lacked.
func (t *pullTransport) isChallenge(req *http.Request, resp *http.Response) bool {
	return resp.StatusCode == http.StatusUnauthorized && !t.token && req.Header.Get("Authorization") == ""
}

// readRefusal takes the registry's own text out of a response, because containerd would put it in errors as it is.
func (t *pullTransport) readRefusal(req *http.Request, resp *http.Response) *refusal {
	r := &refusal{status: resp.StatusCode, retryAfter: retryAfter(resp.Header.Get("Retry-After")), token: t.token}
	resp.Status = r.Error()
	r.reason = readReason(req, resp)
	resp.Body = http.NoBody

	// The response to a HEAD has no body. containerd itself repeats the request as a GET after a 403 or 405.
	repeated := r.status == http.StatusForbidden || r.status == http.StatusMethodNotAllowed
	lacksReason := req.Method == http.MethodHead && r.status < http.StatusInternalServerError && !repeated
	if !lacksReason || t.mirror != "" || t.isChallenge(req, resp) {
		return r
	}
	if last := t.pull.refusal.Load(); last != nil && last.status == r.status {
		r.reason = last.reason
		return r
	}

	ctx, cancel := context.WithTimeout(req.Context(), reasonTimeout)
	defer cancel()
	get := req.Clone(ctx)
	get.Method = http.MethodGet
	if full, err := t.send(get); err == nil && full.StatusCode == r.status {
		r.reason = readReason(get, full)
	} else if err == nil {
		_ = full.Body.Close() // read-only
	}
	return r
}

// readReason closes a response, and returns the messages in its body, which has the format of the OCI distribution
// specification or of Docker Hub's token service.
func readReason(req *http.Request, resp *http.Response) string {
	body := resp.Body
	defer body.Close()
	timer := time.AfterFunc(reasonTimeout, func() { _ = body.Close() })
	defer timer.Stop()

	var doc struct {
		Errors  []struct{ Code, Message string }
		Details string
	}
	_ = json.NewDecoder(io.LimitReader(body, maxRefusalBody)).Decode(&doc) // any other body has no reason

	var messages []string
	for _, e := range doc.Errors {
		messages = append(messages, cmp.Or(e.Message, e.Code))
	}
	return printable(withoutCredentials(cmp.Or(strings.Join(messages, "; "), doc.Details), req))
}

// withoutCredentials removes what a request has sent, which may be the node's, from a text that the job's owner reads.
func withoutCredentials(text string, req *http.Request) string {
	_, encoded, _ := strings.Cut(req.Header.Get("Authorization"), " ")
	_, password, _ := req.BasicAuth()
	secrets := []string{encoded, password}
	if req.GetBody != nil { // the form of an OAuth request
		form := req.Clone(req.Context())
		form.Body, _ = req.GetBody() // nil on failure
		secrets = append(secrets, form.PostFormValue("password"), form.PostFormValue("refresh_token"))
	}

	for _, secret := range secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "***")
		}
	}
	return text
}

// printable makes an untrusted text one short line without control characters.
func printable(text string) string {
	words := strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	line := []rune(strings.Join(words, " "))
	if len(line) > maxReason {
		return string(line[:maxReason]) + "…"
	}
	return string(line)
}

// refusedError is an error of containerd with the refusal that caused it.
type refusedError struct {
	error
	refusal *refusal
}

func (e refusedError) Error() string   { return e.error.Error() + e.refusal.quote() }
func (e refusedError) Unwrap() []error { return []error{e.error, e.refusal} }

// explain adds what the registry has said to the error of an attempt, and gives it a type.
func (p *pullState) explain(err error) error {
	r, login := cmp.Or(p.refusal.Swap(nil), &refusal{}), p.loginFailure.Swap(nil)
	var status remoteserrors.ErrUnexpectedStatus
	errors.As(err, &status)
	denied := isRefusal(err) && (r.status == http.StatusUnauthorized || r.status == http.StatusForbidden)
	missing := errdefs.IsNotFound(err) && !isWrongPlatform(err)
	certificate, untrusted := errors.AsType[*tls.CertificateVerificationError](err)

	switch {
	case login != nil && !p.resolved && (isRefusal(err) || missing):
		return login
	case r.status == http.StatusTooManyRequests && !isCorrupt(err): // err may be that of a mirror
		if r.retryAfter > 0 {
			return fmt.Errorf("%w, and asks to wait for %s: %w", taskconfig.ErrRateLimited,
				r.retryAfter.Round(time.Second), r)
		}
		return fmt.Errorf("%w: %w", taskconfig.ErrRateLimited, r)
	case r.status == http.StatusPreconditionFailed, r.status == http.StatusUnavailableForLegalReasons:
		return fmt.Errorf("%w: %w", taskconfig.ErrBlocked, r)
	case untrusted:
		return fmt.Errorf("%w: %w", taskconfig.ErrUntrusted, certificate)
	case denied, missing && r.status == http.StatusNotFound && !r.token, r.status != 0 && r.status == status.StatusCode:
		return refusedError{err, r}
	}
	return err
}

// withRemedy adds advice to an error from explain that is worth a retry.
func (p *pullState) withRemedy(err error) error {
	switch limited := errors.Is(err, taskconfig.ErrRateLimited); {
	case p.isLoginLimited(err):
		return fmt.Errorf("%w; failed logins can cause this, so check the credentials in config.auth or the "+
			"namespace's login", err)
	case limited && p.auth.Empty():
		return fmt.Errorf("%w; a login may raise the limit (`drover registry login`)", err)
	case errors.Is(err, taskconfig.ErrBlocked):
		return fmt.Errorf("%w; use an image that meets the registry's policy, or ask its administrator", err)
	case errors.Is(err, taskconfig.ErrUntrusted):
		return fmt.Errorf("%w; for a private CA, an operator can set ca_file in the agent's registry block", err)
	}
	return err
}

// isLoginLimited reports whether the token service takes no requests with the job's credentials.
func (p *pullState) isLoginLimited(err error) bool {
	r, refused := errors.AsType[*refusal](err)
	return refused && r.token && r.status == http.StatusTooManyRequests && !p.auth.Empty()
}
