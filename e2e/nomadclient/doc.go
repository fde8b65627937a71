// Package nomadclient tests an agent with Nomad's own Go client, and covers every call that Drover has a route for. The
// client is licensed under the MPL, so this is a separate module that contains only tests.
package nomadclient
