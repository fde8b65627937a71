// Package ospackage replaces the installed drover package with dpkg or rpm, and saves a copy of it for a rollback.
//
// A format is "deb" or "rpm". The package needs no build tools on the machine, and never replaces a configuration file
// that the operator has edited. It does not verify who published a package file, and does not restart the agent.
//
// The functions may be called from any goroutine. [Install] requires root.
package ospackage
