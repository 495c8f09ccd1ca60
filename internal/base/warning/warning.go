// Package warning declares the codes of the status's warnings and of the doctor's findings. Scripts
// rely on them, so a code never changes.
//
// The manual's page "warnings" is generated from this file. The comment on each group becomes a
// heading, and the comment on each code its entry.
package warning

import "strings"

// Warnings in the status
const (
	AddressUnreachable = "address_unreachable" // Other members cannot connect to the address that a member advertises.
	Advertise          = "advertise"           // The address that the agent has chosen to advertise may be the wrong one.
	Conflict           = "conflict"            // Two live members have the same name, so the newer one is out of rotation.
	CutOff             = "cut_off"             // No other member responds: this one is cut off, or is the last one running.
	DataDir            = "data_dir"            // The agent cannot use or write to its data directory.
	Dev                = "dev"                 // This is a development cluster, which keeps everything in memory.
	Expected           = "expected"            // An election or a periodic job is not running as expected.
	GossipMismatch     = "misfit"              // Other members have a different gossip key, cluster label or protocol.
	GossipSealing      = "gossip_sealing"      // The switch to encrypted gossip has not finished.
	GossipUnencrypted  = "gossip_unencrypted"  // Gossip is not encrypted, so anyone who reaches it can forge members.
	HTTPInsecure       = "http_insecure"       // The HTTP or Consul API is open to other hosts without a token or without TLS.
	KeyFile            = "key_file"            // The gossip keys have changed, but the key file could not be updated.
	LimitReached       = "limit_reached"       // Clients have recently reached one of the agent's limits.
	LogDropped         = "log_dropped"         // Log lines were dropped, because their reader is too slow or has exited.
	MajorityDiffers    = "majority_differs"    // Members differ in redis.majority_of or redis.allow_two_holders.
	MajorityTooLow     = "majority_too_low"    // Redis has more servers than redis.majority_of.
	NameCase           = "name_case"           // Two members' names differ only in case, which DNS ignores.
	NoConnection       = "no_connection"       // A member cannot reach a neighbour that the others keep in rotation.
	NotHeard           = "not_heard"           // This member receives its neighbours' heartbeats, but most do not receive its own.
	NotReturned        = "not_returned"        // A host has not returned ten minutes after its agent stopped cleanly.
	OutOfRotation      = "out_of_rotation"     // This member keeps dropping out of rotation, and must wait to return.
	PacketsLost        = "packets_lost"        // Most heartbeats between this member and its neighbours are lost or late.
	RedisDiffers       = "redis_differs"       // Members keep their locks in different places, so only most of them grant any.
	RedisNewPrimary    = "redis_new_primary"   // Redis has restarted or failed over, so each lock pauses for its time to live.
	RedisNoFailover    = "redis_no_failover"   // Locks work now, but would not return if the Redis primary's host died.
	ReloadRefused      = "reload_refused"      // The last reload failed, so the agent still uses its old settings.
	RestartDue         = "restart_due"         // The last reload found changed settings that take effect only after a restart.
	SeedsRefuseKey     = "seeds_refuse_key"    // Half or more of the seeds refuse the gossip key; there may be two clusters.
	ServiceAddress     = "service_address"     // An instance listens at a different address from the one announced.
	ServiceCase        = "service_case"        // Two services' names differ only in case, so DNS finds only one.
	ServiceClaimed     = "service_claimed"     // A registration has given an owner to a service that had none.
	ServiceDuplicate   = "service_duplicate"   // A server is listed twice, by a registration and by an announcement.
	ServiceName        = "service_name"        // A service's name is not a valid DNS label.
	ServicesCopied     = "services_copied"     // The data directory came from another host, so its services are ignored.
	ServicesDamaged    = "services_damaged"    // Stored services, tags or drains could not be restored.
	SocketClosed       = "socket_closed"       // A directory keeps an access group's members from the unix socket.
	Stalled            = "stalled"             // The agent recently got no CPU time for a second or more.
	UDPBlocked         = "udp_blocked"         // Other members respond only over TCP, which gossip now uses instead.
	Unwatched          = "unwatched"           // Redis has lost the runs of jobs or elections, which have not run since.
)

// Findings of peer doctor
const (
	Clock           = "clock"            // A member's clock differs too much from the others'.
	ElectionStalled = "election_stalled" // An election or a shard has no working owner.
	Failed          = "failed"           // A member has failed.
	Key             = "key"              // A member uses a different primary gossip key.
	Left            = "left"             // The member that you named has left the cluster.
	MTU             = "mtu"              // Large UDP packets to or from a member are lost, but small ones arrive.
	NoAgent         = "no_agent"         // This host's agent is not running, or does not respond.
	NotOK           = "not_ok"           // The status is not ok, for a reason that no other finding explains.
	Port            = "port"             // The agent could not listen on one of its configured addresses.
	Seed            = "seed"             // The agent cannot join through one of its seeds.
	ServiceDown     = "service_down"     // A service has no instance in rotation.
	Settings        = "settings"         // The settings contain an error.
	SettingsWarning = "settings_warning" // The settings are valid, but probably not what you intended.
	Silent          = "silent"           // A member accepts connections, but its responses do not arrive.
	Suspect         = "suspect"          // A member is suspect, and therefore out of rotation.
	TCPFrom         = "tcp_from"         // A member cannot connect to this one over TCP.
	TCPTo           = "tcp_to"           // This member cannot connect to another over TCP.
	UDP             = "udp"              // UDP between this member and another is blocked in both directions.
	UDPFrom         = "udp_from"         // UDP from another member to this one is blocked.
	UDPTo           = "udp_to"           // UDP from this member to another is blocked.
	Unit            = "unit"             // The systemd unit would keep the agent from using its settings.
	Unseen          = "unseen"           // A remembered member has not been seen since this agent started.
	Version         = "version"          // A member runs a different version of peer.
)

// Findings about Redis
const (
	Redis               = "redis"                  // Locks do not work, for a reason that has no code of its own.
	RedisChanged        = "redis_changed"          // The Redis settings have changed, but the agent has not been restarted.
	RedisCut            = "redis_cut"              // The connection to Redis broke.
	RedisDatabase       = "redis_database"         // Redis has no database with the configured number.
	RedisEviction       = "redis_eviction"         // Redis may delete locks when its memory is full, or has done so.
	RedisJustStarted    = "redis_just_started"     // Redis has just started, so locks are paused (redis.quiet_after_start).
	RedisLoading        = "redis_loading"          // Redis is still loading its data.
	RedisNearlyFull     = "redis_nearly_full"      // Redis uses more than 80% of its maxmemory.
	RedisNoSwitch       = "redis_no_switch"        // systemd would stop this host's Redis without moving the primary first.
	RedisOther          = "redis_other"            // Redis returned an unexpected error.
	RedisOutOfMemory    = "redis_out_of_memory"    // Redis has reached its maxmemory, and cannot grant locks.
	RedisPassword       = "redis_password"         // The Redis password is wrong or missing.
	RedisPermission     = "redis_permission"       // The Redis user lacks a permission that locks need.
	RedisReadOnly       = "redis_read_only"        // Redis is a replica, or a primary with too few replicas.
	RedisRefused        = "redis_refused"          // Nothing listens at the Redis address.
	RedisReplicaLag     = "redis_replica_lag"      // A replica is so far behind that a failover would lose locks.
	RedisReplication    = "redis_replication"      // Too few replicas respond for redis.wait_replicas, or none is spare.
	RedisSlow           = "redis_slow"             // A round trip to Redis takes too long.
	RedisThere          = "redis_there"            // Another member's agent cannot reach Redis.
	RedisTimeout        = "redis_timeout"          // Redis did not respond in time.
	RedisTLS            = "redis_tls"              // Redis does not use TLS, or a certificate was refused.
	RedisTooManyClients = "redis_too_many_clients" // Redis has reached its maxclients.
	RedisUncompared     = "redis_uncompared"       // This host has yet to compare its Redis with that of the other members.
	RedisUnknownHost    = "redis_unknown_host"     // The host name of Redis does not resolve.
	RedisUnsupported    = "redis_unsupported"      // Redis is a Cluster, or it or a proxy lacks a command that locks need.
	RedisWrongType      = "redis_wrong_type"       // Another program uses one of peer's keys in Redis.
)

// ForRedis returns the code of the finding that Redis is unavailable with this lockclient.Cause.
func ForRedis(cause string) string {
	return "redis_" + strings.NewReplacer(" ", "_", "-", "_").Replace(cause)
}
