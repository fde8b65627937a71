// Package routetest finds the ingress route that a hypothetical request or connection would take, for `drover ingress
// test`. It follows the same rules as the reverse proxy in ingress/proxy.
package routetest
