// Package host installs the Drover service on a machine and locates its files.
package host
