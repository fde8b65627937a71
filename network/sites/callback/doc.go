// Package callback connects to nodes that accept no connections from other sites.
//
// Such a node long-polls every server. To reach it, a server puts a random nonce in the response. The node connects to
// the server's peer port, sends Byte and the nonce, and then treats the connection as one that it has accepted. The
// nonce only pairs the connection with its dial: the server starts TLS as the client, and verifies the node.
//
// A worker asks a server to splice: to copy between the worker's connection and a callback. TLS runs end to end inside.
package callback
