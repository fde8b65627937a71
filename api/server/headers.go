package server

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
)

// mark writes the headers that say where an answer comes from.
func (c *call) mark(h http.Header) {
	h.Set(api.HeaderAgent, c.s.self().NodeID)
	if c.index > 0 {
		setTwice(h, api.HeaderIndex, strconv.FormatUint(c.index, 10))
	}
	if c.s.b.State != nil && !c.rt.Write {
		_, _, known := c.s.b.Cluster.Leader()
		setTwice(h, api.HeaderKnownLeader, strconv.FormatBool(known))
		setTwice(h, api.HeaderLastContact, strconv.FormatInt(c.s.b.Cluster.LastContact().Milliseconds(), 10))
	}
	if c.nextToken != "" {
		setTwice(h, api.HeaderNextToken, c.nextToken)
	}
	if c.total != "" {
		setTwice(h, api.HeaderTotal, c.total)
	}
	if c.requestID != "" {
		h.Set(api.HeaderRequestID, c.requestID)
	}
	c.markToken(h)
}

// setTwice sets a header under its name and under the one that existing tools read.
func setTwice(h http.Header, name, value string) {
	h.Set(name, value)
	h.Set("X-Nomad-"+strings.TrimPrefix(name, "X-Drover-"), value)
}

// forwardHeaders are the headers that a request keeps when it is forwarded.
func (c *call) forwardHeaders(t target) http.Header {
	h := http.Header{}
	for _, key := range []string{"Content-Type", "Accept", "Accept-Encoding", "If-None-Match", api.HeaderWantDigest,
		api.HeaderRecovery} {
		if v := c.r.Header.Get(key); v != "" {
			h.Set(key, v)
		}
	}
	if c.filtersStats() { // this server reads the response
		h.Del("Accept-Encoding")
		h.Del("If-None-Match")
	}
	if c.rt.Upgrade && c.early == nil {
		for _, key := range upgradeHeaders() {
			h[key] = c.r.Header[key]
		}
	}
	h.Set(api.HeaderForwarded, c.s.self().NodeID)
	for key, v := range map[string]string{api.HeaderNodeID: c.caller.NodeID, api.TokenHeader: c.caller.Token,
		api.HeaderSpeaker: c.caller.Speaker} {
		if v != "" {
			h.Set(key, v)
		}
	}
	if t.final { // access is decided, and a worker must not learn the token
		h.Del(api.TokenHeader)
		h.Set(api.HeaderAllowed, "true")
	}
	if c.requestID != "" {
		h.Set(api.HeaderRequestID, c.requestID)
	}
	return h
}
