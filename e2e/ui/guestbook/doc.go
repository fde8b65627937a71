// Command guestbook is the site that the browser test of the web UI deploys. It greets visitors with the value of
// GREETING, which the test stores as a secret, and keeps the entries that they post in /data, which is a volume.
//
// The argument "worker" or "report" runs a background process or a scheduled command instead of the site.
//
// With GUESTBOOK_VERSION=2 it also requires DATABASE_URL. That is the test's broken version.
package main
