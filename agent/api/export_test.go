package api

// DecodeEvents reads server-sent events.
var DecodeEvents = decodeEvents
