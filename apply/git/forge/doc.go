// Package forge talks to the web applications that host Git repositories: GitHub, GitHub Enterprise, GitLab, Gitea and
// Forgejo. It posts the status of a commit, and verifies webhooks.
//
// The package keeps no state and no connections. A token is sent only to the address that Repository.Site returns, and
// redirects are not followed.
package forge
