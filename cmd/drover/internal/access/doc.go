// Package access implements the commands for authentication and access control: acl, audit, context, invite, login
// and ui.
package access
