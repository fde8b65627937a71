package apiserver

import (
	"cmp"
	"io"
	"net/http"
	"net/url"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/forge"
	"github.com/drover-io/drover/apply/git/stacksource"
)

func revealWebhook(c *call, req *api.StackWebhookRequest) (*api.StackWebhook, error) {
	snap := c.s.b.State.Snapshot()
	src, index, err := c.openSource(snap)
	if err != nil {
		return nil, err
	} else if index == 0 {
		return nil, c.errNotFollowed()
	}

	if _, repeated := snap.Answered(c.requestID); req.Rotate && !repeated {
		src.WebhookSecret = stacksource.NewWebhookSecret()
		if err := c.storeSource(src, index); err != nil {
			return nil, err
		}
	} else {
		c.audit("stack "+c.opts.namespace+"/"+c.id(), nil)
	}

	address := "http://"
	if c.s.b.Secure() {
		address = "https://"
	}
	address += c.s.externalAddr() + "/v1/stack/" + url.PathEscape(c.id()) + "/webhook"
	if c.opts.namespace != api.DefaultNamespace {
		address += "?namespace=" + url.QueryEscape(c.opts.namespace)
	}
	return &api.StackWebhook{URL: address, Secret: src.WebhookSecret}, nil
}

// receiveWebhook wakes the poll of a source. The body is only hashed, so its size costs no memory.
func receiveWebhook(c *call) error {
	// Without a source, a secret that nobody knows gives the same response after the same work.
	src, _, _ := c.openSource(c.s.b.State.Snapshot()) // `drover health` reports credentials that cannot be read
	secret := cmp.Or(src.WebhookSecret, stacksource.NewWebhookSecret())

	valid, err := forge.Verify(c.r.Header, c.in, secret)
	if valid {
		_, err = io.Copy(io.Discard, c.in) // a sender that cannot finish would report a failed delivery
	}
	if err != nil {
		return c.bodyError(err)
	}
	if !valid {
		return api.NewError(api.CodeUnauthorized, "use the URL and the secret that `drover stack webhook` prints",
			"the request has no valid %s or %s header", forge.HeaderSignature, forge.HeaderToken)
	}

	if c.s.b.Sources != nil {
		c.s.b.Sources.Wake(c.opts.namespace, c.id())
	}
	c.setHeaders(c.w.Header())
	c.w.Header().Set("Content-Type", "text/plain")
	c.w.WriteHeader(http.StatusAccepted)
	return nil
}
