package apiserver

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/forge"
)

// setHeaders sets the metadata headers of a response.
func (c *call) setHeaders(h http.Header) {
	h.Set(api.HeaderAgent, c.s.self().NodeID)
	if c.index > 0 {
		setWithNomadAlias(h, api.HeaderIndex, strconv.FormatUint(c.index, 10))
	}
	if c.s.b.State != nil && !c.rt.Write {
		_, _, known := c.s.b.Cluster.Leader()
		setWithNomadAlias(h, api.HeaderKnownLeader, strconv.FormatBool(known))
		setWithNomadAlias(h, api.HeaderLastContact, strconv.FormatInt(c.s.b.Cluster.LastContact().Milliseconds(), 10))
	}
	if c.nextToken != "" {
		setWithNomadAlias(h, api.HeaderNextToken, c.nextToken)
	}
	if c.total != "" {
		setWithNomadAlias(h, api.HeaderTotal, c.total)
	}
	if c.requestID != "" {
		h.Set(api.HeaderRequestID, c.requestID)
	}
	c.setTokenHeaders(h)
}

// setWithNomadAlias sets a header under both its Drover name and the X-Nomad- name that existing tools read.
func setWithNomadAlias(h http.Header, name, value string) {
	h.Set(name, value)
	h.Set("X-Nomad-"+strings.TrimPrefix(name, "X-Drover-"), value)
}

// forwardHeaders returns the headers of a forwarded request.
func (c *call) forwardHeaders(t target) http.Header {
	h := http.Header{}
	for _, key := range []string{"Content-Type", "Accept", "Accept-Encoding", "If-None-Match", api.HeaderWantDigest,
		api.HeaderRecovery, api.HeaderCSISecrets, forge.HeaderSignature, forge.HeaderToken} {
		if v := c.r.Header.Get(key); v != "" {
			h.Set(key, v)
		}
	}
	if c.filtersStats() { // this server reads the response
		h.Del("Accept-Encoding")
		h.Del("If-None-Match")
	}
	if c.filtersMetrics() {
		for _, key := range []string{"Accept", "Accept-Encoding", "If-None-Match"} {
			h.Del(key)
		}
	}
	if c.rt.Upgrade && c.early == nil {
		for _, key := range upgradeHeaders() {
			h[key] = c.r.Header[key]
		}
	}
	h.Set(headerSender, c.sender.header())
	h.Set(api.HeaderForwarded, c.s.self().NodeID)
	for key, v := range map[string]string{api.HeaderNodeID: c.caller.NodeID, api.TokenHeader: c.caller.Token,
		api.HeaderSpeaker: c.caller.Speaker} {
		if v != "" {
			h.Set(key, v)
		}
	}
	if t.final { // the request is already authorized, and a worker must not learn the token
		h.Del(api.TokenHeader)
		h.Set(api.HeaderAllowed, "true")
	}
	if c.requestID != "" {
		h.Set(api.HeaderRequestID, c.requestID)
	}
	return h
}
