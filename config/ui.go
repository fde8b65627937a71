package config

import (
	"net/url"
	"strings"
)

// UI is the ui block, which helps users tell this cluster's web UI from those of other clusters.
type UI struct {
	Label string // such as "production"
	Color string // name of the label's color; "" means none
}

// maxLabel limits the length of the label, which appears next to the cluster's name on every page.
const maxLabel = 40

func (v *validator) ui() {
	if len(v.c.UI.Label) > maxLabel {
		v.fail("ui.label", "must be at most %d bytes", maxLabel)
	}
	v.oneOf("ui.color", v.c.UI.Color, "", "red", "yellow", "green", "blue", "purple", "gray")
}

// webhook validates the webhook URL. The message omits the URL, because it may contain a secret.
func (v *validator) webhook() {
	u, err := url.Parse(v.c.Server.Webhook)
	if v.c.Server.Webhook != "" && (err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		v.fail("server.webhook", "must be an HTTP or HTTPS URL, such as https://hooks.example.com/T1/B2")
	}
}

// issuer validates the issuer of workload identities, to which verifiers append the path of the discovery document.
func (v *validator) issuer() {
	if issuer := v.c.Server.OIDCIssuer; issuer != "" && (!isPlainURL(issuer) || strings.ContainsAny(issuer, "?#")) {
		v.fail("server.oidc_issuer", "must be an HTTP or HTTPS URL without credentials, query or fragment, such as "+
			"https://drover.example.com:4646")
	}
}
