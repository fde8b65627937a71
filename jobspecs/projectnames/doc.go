// Package projectnames gives the services of a Compose project names that no other job in the namespace has, so that
// they never become one load-balanced service. A service keeps the name that it is registered under, because its
// addresses depend on it. The package's functions are pure.
package projectnames
