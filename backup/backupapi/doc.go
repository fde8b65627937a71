// Package backupapi converts between the stored off-site backups and their API: it validates changes to the settings,
// and derives what a caller sees. Its functions are pure, and none returns a credential.
package backupapi
