package api

import (
	"strconv"
	"time"
)

// HTTP headers. Response headers are also sent as X-Nomad-…, for existing tools.
const (
	HeaderIndex       = "X-Drover-Index"
	HeaderLastContact = "X-Drover-Lastcontact" // milliseconds
	HeaderKnownLeader = "X-Drover-Knownleader" // true or false
	HeaderNextToken   = "X-Drover-Nexttoken"
	HeaderTotal       = "X-Drover-Total" // length of the whole list, if it is sorted or fits on one page
	HeaderRequestID   = "X-Drover-Request-Id"
	HeaderAgent       = "X-Drover-Agent" // node ID of the responding agent
	HeaderError       = "X-Drover-Error" // the code of an error
	HeaderNodeID      = "X-Drover-Node-Id"
	HeaderSpeaker     = "X-Drover-Speaker"       // the node whose agent or root user made the request
	HeaderAllowed     = "X-Drover-Allowed"       // a server has authorized the request
	HeaderForwarded   = "X-Drover-Forwarded"     // node ID of the forwarding agent; there is no second hop
	HeaderClient      = "X-Drover-Client"        // sent by Client to disable translation to Nomad's format
	HeaderLevel       = "X-Drover-Level"         // the highest feature level that the sender supports
	HeaderWantDigest  = "Want-Digest"            // requests the Digest header for a snapshot
	HeaderRecovery    = "X-Drover-Recovery-Code" // decrypts the keys in a snapshot that is being restored
	HeaderLogCopy     = "X-Drover-Log-Copy"      // says that a log is a server's copy, and how recent it is
	HeaderTry         = "X-Drover-Try"           // peer address to try instead, in responses to forwarded requests
)

const (
	// MaxHeaderBytes is the maximum size of the headers of a request or a response.
	MaxHeaderBytes = 16 << 10
	// MaxRequestID is the maximum length of a request ID. It matches the limit in package state.
	MaxRequestID = 128
)

// milliseconds parses a header value as a number of milliseconds. It returns 0 for an absent header.
func milliseconds(v string) time.Duration {
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil {
		return 0
	}
	return time.Duration(n) * time.Millisecond
}
