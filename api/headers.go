package api

import (
	"strconv"
	"time"
)

// Headers. Those of answers are also sent as X-Nomad-…, which existing tools read.
const (
	HeaderIndex       = "X-Drover-Index"
	HeaderLastContact = "X-Drover-Lastcontact" // milliseconds
	HeaderKnownLeader = "X-Drover-Knownleader" // true or false
	HeaderNextToken   = "X-Drover-Nexttoken"
	HeaderTotal       = "X-Drover-Total" // items of the whole list, where it was sorted or has one page
	HeaderRequestID   = "X-Drover-Request-Id"
	HeaderAgent       = "X-Drover-Agent" // node ID of the agent that answered
	HeaderError       = "X-Drover-Error" // the code of an error
	HeaderNodeID      = "X-Drover-Node-Id"
	HeaderSpeaker     = "X-Drover-Speaker"       // the node that speaks itself, or whose root does
	HeaderAllowed     = "X-Drover-Allowed"       // a server has found that the caller may ask this of the agent
	HeaderForwarded   = "X-Drover-Forwarded"     // node ID of the agent that forwarded; there is no second hop
	HeaderClient      = "X-Drover-Client"        // sent by Client: who understands package api gets its answers
	HeaderWantDigest  = "Want-Digest"            // asks for the header Digest, of a snapshot
	HeaderRecovery    = "X-Drover-Recovery-Code" // opens the keys in a snapshot that is restored
	HeaderTry         = "X-Drover-Try"           // peer address to try instead, in answers to forwarded requests
)

const (
	// MaxHeaderBytes bounds the headers of a request, and of an answer.
	MaxHeaderBytes = 16 << 10
	// MaxRequestID bounds a request ID, as the state does.
	MaxRequestID = 128
)

// milliseconds parses a header; an absent one is 0.
func milliseconds(v string) time.Duration {
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil {
		return 0 // absent
	}
	return time.Duration(n) * time.Millisecond
}
