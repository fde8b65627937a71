package main

import "testing"

func TestUnprintedTokenIsDeleted(t *testing.T) {
	withRemote(t, func(_ *testing.T, r *remote) {
		r.admin.expect("acl token create --name ci --policy deployer -t {{.Secret}}", 1,
			"--template", "The new token was deleted")
		r.admin.expect("acl token info ci", 1, "no token has the name")
	})
}
