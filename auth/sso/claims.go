package sso

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/state"
)

// Claims is what an issuer states about a person or a pipeline.
type Claims map[string]any

// readClaims decodes the claims of an ID token or a UserInfo response. Numbers keep their digits.
func readClaims(source interface{ Claims(any) error }) (claims Claims, err error) {
	var raw json.RawMessage
	if err := source.Claims(&raw); err != nil {
		return nil, err
	}

	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	err = d.Decode(&claims)
	return claims, err
}

// values returns a claim or its elements as text. Dots select a nested claim, such as Keycloak's realm_access.roles.
func (c Claims) values(name string) (all []string) {
	value, found := c[name]
	if outer, inner, nested := strings.Cut(name, "."); nested && !found {
		object, _ := c[outer].(map[string]any)
		return Claims(object).values(inner)
	}

	list, isList := value.([]any)
	if !isList {
		list = []any{value}
	}
	for _, v := range list {
		switch v.(type) {
		case string, bool, json.Number:
			all = append(all, fmt.Sprint(v))
		}
	}
	return all
}

// text returns a claim that has a single value, or "".
func (c Claims) text(name string) string {
	if all := c.values(name); len(all) == 1 {
		return all[0]
	}
	return ""
}

// Subject returns the issuer's identifier for the person or the pipeline.
func (c Claims) Subject() string { return c.text("sub") }

// verifiedEmail returns the email address in lower case, or "" unless the issuer has verified it.
func (c Claims) verifiedEmail() string {
	if c.text("email_verified") != "true" {
		return ""
	}
	return lowerASCII(c.text("email"))
}

// lowerASCII leaves other letters alone, because Unicode maps some of them to ASCII: the Kelvin sign to k.
func lowerASCII(s string) string {
	return strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII {
			return r
		}
		return unicode.ToLower(r)
	}, s)
}

// withUserInfo adds the claims that only UserInfo has. A verification holds only for the address that came with it.
func (c Claims) withUserInfo(info Claims) Claims {
	all := Claims{}
	maps.Copy(all, info)
	maps.Copy(all, c)

	own, other := lowerASCII(c.text("email")), lowerASCII(info.text("email"))
	switch {
	case own != "" && own != other:
		all["email_verified"] = c["email_verified"]
	case info.text("email_verified") == "false":
		all["email_verified"] = false
	}
	return all
}

// Name returns the name of a login's token, which the audit log shows. People can choose what the issuer has not
// verified, so such a name has the form ISSUER:NAME#ACCOUNT, which no other account has.
func (c Claims) Name(issuer *state.SSOIssuer) string {
	const maxBytes = 128
	verified := c.verifiedEmail()
	if p, ok := pipelineOf(issuer.Kind); ok {
		verified = c.text(p.nameClaim)
	}
	if verified != "" {
		return printable(verified, maxBytes)
	}

	stated := lowerASCII(cmp.Or(c.text("email"), c.text("preferred_username"), c.Subject()))
	hash := sha256.Sum256([]byte(issuer.Name + ":" + c.Subject()))
	account := fmt.Sprintf("#%x", hash[:4])
	return printable(issuer.Name+":"+stated, maxBytes-len(account)) + account
}

// MayMean reports whether text is the name of a login, in any case, and with or without the parts that Name adds.
func MayMean(text string, l *state.SSOLogin) bool {
	text, name := lowerASCII(text), lowerASCII(l.User)
	prefix := lowerASCII(l.Issuer) + ":"
	if end := strings.LastIndex(name, "#"); end >= 0 && strings.HasPrefix(name, prefix) {
		return text == name || text == name[:end] || prefix+text == name[:end]
	}
	return text == name
}

// printable makes text from an issuer safe for terminals and logs, and limits its bytes.
func printable(s string, limit int) string {
	s = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, s)
	return capped.Text(s, limit)
}

// Describe lists the claims that a rule could name, the most useful ones first.
func (c Claims) Describe(s state.SSOSettings) string {
	names := []string{"email", "email_verified", groupsClaim(s)}
	if p, ok := pipelineOf(s.Kind); ok {
		names = []string{p.idClaim, p.eventClaim, "ref"}
	}
	protocol := strings.Fields("iss aud azp exp iat nbf jti nonce at_hash auth_time sid picture aio rh uti")
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if !slices.Contains(names, name) && !slices.Contains(protocol, name) {
			names = append(names, name)
		}
	}

	var all []string
	for _, name := range names {
		values := c.values(name)
		for i, v := range values {
			if v == "" || strings.ContainsAny(v, " ,") {
				values[i] = strconv.Quote(v)
			}
		}
		if len(values) > 0 {
			all = append(all, name+"="+strings.Join(values, ","))
		}
	}
	return printable(strings.Join(all, " "), 4096)
}
