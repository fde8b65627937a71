// Package scrape reads single metrics from the Prometheus endpoints of tasks, for the autoscaler. The endpoints belong
// to users, so the size of a response is limited, redirects are not followed, and errors do not quote the response.
package scrape
