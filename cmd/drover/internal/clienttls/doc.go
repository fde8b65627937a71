// Package clienttls verifies the HTTPS certificates of agents for API clients, and parses the CA certificates that
// users supply for that purpose.
package clienttls
