package ingress

import (
	"net/http"
	"strings"
)

// CleanHeaders removes the request headers that a service must not receive from the sender: those that describe the
// client or the original request, and those that the sender has named in Connection. A trusted proxy may describe the
// client, in the standard spelling.
//
// Afterwards Connection names no header but Upgrade, so it cannot remove a header that the ingress adds later.
func CleanHeaders(h http.Header, trusted bool) {
	upgrade := false
	for _, list := range h["Connection"] {
		for name := range strings.SplitSeq(list, ",") {
			switch name = http.CanonicalHeaderKey(strings.TrimSpace(name)); {
			case name == "Upgrade":
				upgrade = true
			case name != "Te" && !describesClient(name): // "Te: trailers" is forwarded, for gRPC
				delete(h, name)
			}
		}
	}
	delete(h, "Connection")
	// After an upgrade to HTTP/2, further requests would reach the service without passing any rule.
	if upgrade && !strings.Contains(strings.ToLower(strings.Join(h["Upgrade"], ",")), "h2") {
		h["Connection"] = []string{"Upgrade"}
	} else {
		delete(h, "Upgrade")
	}
	for name := range h {
		standard := standardName(name)
		if describesPath(standard) || describesClient(standard) && (!trusted || standard != name) {
			delete(h, name)
		}
	}
}

// DeleteHeader removes a header in every spelling that a service may treat as the same name.
func DeleteHeader(h http.Header, name string) {
	want := standardName(name)
	for other := range h {
		if len(other) == len(want) && standardName(other) == want {
			delete(h, other)
		}
	}
}

// DeleteMatchingHeaders removes the headers whose name matches, as it is spelled or in its standard spelling.
func DeleteMatchingHeaders(h http.Header, matches func(name string) bool) {
	for name := range h {
		if matches(name) || matches(standardName(name)) {
			delete(h, name)
		}
	}
}

// standardName returns the canonical name with hyphens as separators. CGI, WSGI and PHP map X_User, X.User and X-User
// to the same variable.
func standardName(name string) string {
	return http.CanonicalHeaderKey(strings.Map(func(r rune) rune {
		if r < 0x80 && alphanumeric(byte(r)) {
			return r
		}
		return '-'
	}, name))
}

func describesClient(name string) bool {
	switch name {
	case "Forwarded", "Forwarded-For", "X-Forwarded", "X-Original-Forwarded-For", "X-Real-Ip", "X-Client-Ip",
		"Client-Ip", "True-Client-Ip", "X-Cluster-Client-Ip":
		return true
	}
	return strings.HasPrefix(name, "X-Forwarded-")
}

// describesPath reports whether frameworks use a header in place of the path, or as a part of it.
func describesPath(name string) bool {
	switch name {
	case "X-Forwarded-Prefix", "X-Replaced-Path", "X-Original-Url", "X-Rewrite-Url":
		return true
	}
	return false
}
