// Package sso verifies the ID tokens of OpenID Connect issuers, and decides which policies they are worth.
//
// A Provider contacts an issuer for one step of one login. Nothing is cached, so a key that the issuer has withdrawn is
// never accepted, and nothing runs between logins. The rules are pure functions of the verified Claims.
//
// The package neither stores nor creates ACL tokens. Section numbers refer to OpenID Connect Core 1.0.
package sso
