// Package routeurl derives the URLs at which clients reach ingress routes.
package routeurl
