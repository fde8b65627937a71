// Package access implements the commands for authentication, access control and the pairing of regions: acl, audit,
// context, invite, login, region, sso and ui.
package access
