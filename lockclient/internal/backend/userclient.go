package backend

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

// maxWrappers bounds how many wrapper types around a go-redis client are unwrapped, because they
// may form a cycle.
const maxWrappers = 16

// unwrap returns the *redis.Client, *redis.ClusterClient or *redis.Ring in rdb, which may be an
// AutoPipeliner or a user-defined wrapper. If there is none, isNil reports whether the search ended
// at a nil value.
//
// Reflection is needed because the servers cannot reveal the kind of client: the shards of a Ring
// do not know of each other, Start must work while Redis is down, and only the ClusterClient itself
// reaches each node. Commands still go through rdb.
func unwrap(rdb redis.UniversalClient) (inner redis.UniversalClient, isNil bool) {
	v := reflect.ValueOf(rdb)
	for range maxWrappers {
		if v.Kind() == reflect.Interface {
			v = v.Elem()
		}
		nilPointer := v.Kind() == reflect.Pointer && v.IsNil()
		if !v.IsValid() || nilPointer {
			return nil, true
		}
		switch v.Type() {
		case reflect.TypeFor[*redis.Client](), reflect.TypeFor[*redis.ClusterClient](), reflect.TypeFor[*redis.Ring]():
			// The field may be unexported, and then v.Interface panics.
			return reflect.NewAt(v.Type().Elem(), v.UnsafePointer()).Interface().(redis.UniversalClient), false
		}
		v = clientField(reflect.Indirect(v))
		if !v.IsValid() {
			break
		}
	}
	return nil, false
}

// clientField returns the client that the struct v embeds, or else the only one among its fields.
// Otherwise it returns the zero Value.
func clientField(v reflect.Value) reflect.Value {
	if v.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	client := reflect.TypeFor[redis.UniversalClient]()
	var named []reflect.Value
	for i := range v.NumField() {
		field := v.Field(i)
		if field.Kind() == reflect.Struct && field.CanAddr() {
			field = field.Addr()
		}
		if !field.Type().Implements(client) {
			continue
		}
		if v.Type().Field(i).Anonymous {
			return field
		}
		named = append(named, field)
	}
	if len(named) != 1 {
		return reflect.Value{}
	}
	return named[0]
}

// clusterOf returns the Cluster client that rdb is or wraps, or nil if there is none.
func clusterOf(rdb redis.UniversalClient) clusterClient {
	if cluster, ok := rdb.(clusterClient); ok {
		return cluster
	}
	inner, _ := unwrap(rdb)
	cluster, _ := inner.(clusterClient)
	return cluster
}

// checkUserClient returns an error if locks cannot work with the user-supplied client
// (Config.Redis). It does not use the network.
func checkUserClient(rdb redis.UniversalClient) error {
	inner, isNil := unwrap(rdb)
	if _, ring := inner.(*redis.Ring); ring {
		return errors.New(
			"a redis.Ring moves keys when a server fails, so two clients could hold the same lock: use a Client, a failover client or a ClusterClient")
	}
	if isNil && !hasPipeline(rdb) {
		return fmt.Errorf("the %T in Config.Redis is nil or wraps nil: create the go-redis client first", rdb)
	}
	hidden := inner == nil && !isNil && clusterOf(rdb) == nil
	if hidden && routesByKey(rdb) {
		return fmt.Errorf("the %T in Config.Redis hides a redis.Ring or a ClusterClient: give the ClusterClient itself, or embed it", rdb)
	}
	return nil
}

// hasPipeline reports whether rdb works although it wraps nil: a wrapper may embed a nil interface,
// and implement the methods that it needs.
func hasPipeline(rdb redis.UniversalClient) (ok bool) {
	defer func() { _ = recover() }()
	return rdb.Pipeline() != nil
}

// routesByKey reports whether rdb has several servers. Only such a client needs a key to begin a
// transaction, and an empty transaction sends nothing.
func routesByKey(rdb redis.UniversalClient) bool {
	return rdb.Watch(context.Background(), func(*redis.Tx) error { return nil }) != nil
}

// failoverAddr is the placeholder that go-redis uses as the address of every failover client. It
// does not reveal the Sentinels or the name of the primary.
const failoverAddr = "FailoverClient"

// userClientAddrAndDB is AddrAndDB for the user-supplied client.
func userClientAddrAndDB(rdb redis.UniversalClient) (addr string, db int) {
	switch inner, _ := unwrap(rdb); inner := inner.(type) {
	case *redis.Client:
		if opt := inner.Options(); opt.Addr != failoverAddr {
			return opt.Addr, opt.DB
		}
	case *redis.ClusterClient:
		return strings.Join(inner.Options().Addrs, ","), 0
	}
	return "", 0
}

// classifyError is like the function classifyError, but distinguishes a closed user-supplied client
// from a disconnected Backend.
func (b *Backend) classifyError(addr string, err error) error {
	if b.cfg.Redis == nil || !errors.Is(err, redis.ErrClosed) {
		err = classifyError(addr, err)
		switch e, ok := errors.AsType[*Error](err); {
		case !ok:
		case e.Fix == timeoutFix:
			e.Fix = b.TimeoutFix()
		case b.cfg.Redis != nil && b.lastRoundTrip.Load() > 0: // the dialer does not see this client's connections
			e.dropBindHint()
		}
		return err
	}
	return &Error{
		Addr: addr, Cause: CauseOther, Action: Final, Err: errors.Join(ErrClosed, redis.ErrClosed),
		text: "the client in Config.Redis is closed", Fix: "close it after the lock client",
	}
}

// sampleKeys is how many keys HookPrefix sends. Their slots are spread over the whole range, so a
// node that has half of a Cluster does not have them all.
const sampleKeys = 16

// HookPrefix returns the text that the hooks of the user-supplied client prepend to keys that begin
// with prefix. It finds out by having Redis echo some keys. It fails if that client reaches only
// one node of a Cluster, where Scan would miss keys. The only ACL permission that it needs is
// +eval.
func (b *Backend) HookPrefix(ctx context.Context, prefix string) (added string, err error) {
	if b.cfg.Redis == nil {
		return "", nil
	}
	cmds := make([]Command, sampleKeys)
	for i := range cmds {
		key := prefix + "{" + strconv.Itoa(i) + "}"
		cmds[i] = Command{Key: key, Args: []any{"eval", "return KEYS[1]", 1, key}, ReadOnly: true}
	}
	for i, r := range b.DoAll(ctx, cmds) {
		if r.Err != nil {
			return "", r.Err
		}
		arrived, _ := r.Value.(string)
		var ok bool
		added, ok = strings.CutSuffix(arrived, cmds[i].Key)
		if !ok {
			return "", fmt.Errorf("a hook of Config.Redis turns the key %q into %q: a hook may only add a prefix", cmds[i].Key, arrived)
		}
	}
	return added, nil
}
