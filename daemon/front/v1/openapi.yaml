openapi: 3.1.0
info:
  title: pando data API
  version: "1"
  license: {name: Apache-2.0, identifier: Apache-2.0}
  description: |
    The tree of a pando ensemble over HTTP. Any member serves any request.

    A `path` parameter is the node's path without its first slash. It may contain slashes, and is empty for the root.
    A flag may be given without a value. Unknown query parameters and JSON members are refused.
    Later releases may add members to replies, and error codes.

    Zxids and fencing tokens are 64-bit integers. JavaScript and jq 1.6 round those above 2^53, which an ensemble
    reaches only through initialZxid, --after-zxid or an import from ZooKeeper. Headers and event ids are always exact.

    A member answers 503 while it has fallen behind or has not caught up since its start. Unless readonlymode.enabled is
    set, it also does so once it has had no leader for four seconds. Restoring a backup sends no events and ends no
    waits, so restart waiting clients afterwards.
servers:
  - url: /
security: [{}, {basic: []}, {certificate: []}]

paths:
  /v1/nodes/{path}:
    parameters: [{$ref: "#/components/parameters/path"}]
    get:
      operationId: getNode
      summary: Read a node, its children or its subtree
      description: |
        At most one of raw, stat, acl, count, use, lease, children and tree may be given. The default is a Node.

        A page of children costs the same however many there are, except that `contains` scans their names. Such a scan,
        and a page with more than 1 MiB of names, is read in several steps, and can mix earlier and later states.
      parameters:
        - {name: raw, in: query, schema: {type: boolean}, description: The data alone, as bytes.}
        - {name: stat, in: query, schema: {type: boolean}, description: The Stat alone.}
        - {name: acl, in: query, schema: {type: boolean}, description: The ACL. It cannot be waited for.}
        - {name: count, in: query, schema: {type: boolean}, description: The number of descendants. Likewise.}
        - {name: use, in: query, schema: {type: boolean}, description: What is in use in the subtree. Likewise.}
        - name: lease
          in: query
          schema: {type: boolean}
          description: The lease of a key. It is sought among the first 10,000 of its keyspace that the caller may read.
        - $ref: "#/components/parameters/short"
        - {name: children, in: query, schema: {type: boolean}, description: A page of the children's names.}
        - name: tree
          in: query
          schema: {type: boolean}
          description: A page of the subtree, parents first. Each node is read on its own, so this is no snapshot.
        - {name: after, in: query, schema: {type: string}, description: The `next` of the previous page.}
        - name: limit
          in: query
          schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}
          description: Names to return, or nodes to visit. A page may end sooner, as after 4 MiB.
        - {name: prefix, in: query, schema: {type: string}, description: Only children whose name starts with this.}
        - {name: contains, in: query, schema: {type: string}, description: Only nodes whose name contains this.}
        - {name: depth, in: query, schema: {type: integer, minimum: 0}, description: Levels of the subtree.}
        - name: data
          in: query
          schema: {type: boolean, default: true}
          description: Whether the nodes of a subtree come with their data.
        - name: truncate
          in: query
          schema: {type: integer, minimum: 0}
          description: Return at most so many bytes of each value in a subtree. The Stat has the full length.
        - name: in-data
          in: query
          schema: {type: boolean}
          description: In a subtree, `contains` also selects the nodes whose data contain the text.
        - $ref: "#/components/parameters/consistency"
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/wait"
        - {name: If-None-Match, in: header, schema: {type: string}, description: One ETag; only with raw.}
      responses:
        "200":
          description: What was asked for.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Pando-Index: {$ref: "#/components/headers/Pando-Index"}
          content:
            application/json:
              schema:
                anyOf:
                  - $ref: "#/components/schemas/Node"
                  - $ref: "#/components/schemas/NodeAcl"
                  - $ref: "#/components/schemas/Count"
                  - $ref: "#/components/schemas/Use"
                  - $ref: "#/components/schemas/Lease"
                  - $ref: "#/components/schemas/Children"
                  - $ref: "#/components/schemas/Tree"
            application/octet-stream: {}
        "304":
          description: The data still have that ETag.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Pando-Index: {$ref: "#/components/headers/Pando-Index"}
        "404": {$ref: "#/components/responses/Error"}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: putNode
      summary: Set or create a node, or set its ACL
      description: |
        Sets the node, or creates it if it is missing. With If-Match or version it only sets. With create,
        If-None-Match, sequential, ephemeral, container, ttl or an ACL in the body it only creates.
        Setting the data or the ACL of a container makes it persistent, which needs the admin permission.
        A plain value does not replace a secret, also within a configuration layer: that fails with `encrypted`.
        Neither rule applies to a caller who may not read the node.
      parameters:
        - name: json
          in: query
          schema: {type: boolean}
          description: The body is a NodeInput. Otherwise it is the data, whatever its Content-Type.
        - {name: acl, in: query, schema: {type: boolean}, description: "The body is an AclInput, and replaces the ACL."}
        - {name: create, in: query, schema: {type: boolean}, description: Fail if the node exists.}
        - {name: parents, in: query, schema: {type: boolean}, description: "Create missing parents."}
        - {name: plaintext, in: query, schema: {type: boolean}, description: Let a plain value replace a secret.}
        - {name: sequential, in: query, schema: {type: boolean}, description: Append a sequence number to the name.}
        - name: ephemeral
          in: query
          schema: {type: boolean}
          description: The node ends with the session in Pando-Session.
        - {name: container, in: query, schema: {type: boolean}, description: The node goes after its last child.}
        - name: ttl
          in: query
          schema: {$ref: "#/components/schemas/Duration"}
          description: The node goes when it has no child and was not set for so long.
        - $ref: "#/components/parameters/short"
        - $ref: "#/components/parameters/protect"
        - $ref: "#/components/parameters/version"
        - $ref: "#/components/parameters/If-Match"
        - {name: If-None-Match, in: header, schema: {const: "*"}, description: "As create, but fails with 412."}
        - $ref: "#/components/parameters/Idempotency-Key"
        - $ref: "#/components/parameters/Pando-Command"
        - $ref: "#/components/parameters/optionalSession"
      requestBody:
        content:
          application/octet-stream: {}
          application/json:
            schema:
              anyOf: [{$ref: "#/components/schemas/NodeInput"}, {$ref: "#/components/schemas/AclInput"}]
      responses:
        "200": {$ref: "#/components/responses/Written"}
        "201": {$ref: "#/components/responses/Written"}
        "404": {$ref: "#/components/responses/Error"}
        "409": {$ref: "#/components/responses/Error"}
        "410": {$ref: "#/components/responses/Error"}
        "412": {$ref: "#/components/responses/Error"}
        "422": {$ref: "#/components/responses/Error"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteNode
      summary: Delete a node or a subtree
      parameters:
        - name: recursive
          in: query
          schema: {type: boolean}
          description: With everything below it, in one transaction of at most 10,000 nodes.
        - $ref: "#/components/parameters/short"
        - $ref: "#/components/parameters/protect"
        - $ref: "#/components/parameters/version"
        - $ref: "#/components/parameters/If-Match"
        - $ref: "#/components/parameters/Idempotency-Key"
        - $ref: "#/components/parameters/Pando-Command"
      responses:
        "204":
          description: Deleted.
          headers:
            Pando-Index: {$ref: "#/components/headers/Pando-Index"}
            Idempotency-Replayed: {$ref: "#/components/headers/Idempotency-Replayed"}
        "404": {$ref: "#/components/responses/Error"}
        "409": {$ref: "#/components/responses/Error"}
        "412": {$ref: "#/components/responses/Error"}
        default: {$ref: "#/components/responses/Error"}

  /v1/txn:
    post:
      operationId: transact
      summary: Apply several writes together, or read several nodes as of one zxid
      description: |
        If a write fails, none is applied, and the error is that write's, with its place in `operation`. With `if`,
        `ops` run if all conditions hold and `else` otherwise, and `branch` says which. `short` applies to the paths of
        both branches, before any operation runs, so its errors have a `path` but no `operation`. A short form means a
        key, and a directory only in a recursive delete. A set or delete follows the same rules as at /v1/nodes, if its
        branch runs.
      parameters:
        - $ref: "#/components/parameters/consistency"
        - $ref: "#/components/parameters/short"
        - $ref: "#/components/parameters/protect"
        - $ref: "#/components/parameters/Idempotency-Key"
        - $ref: "#/components/parameters/Pando-Command"
        - $ref: "#/components/parameters/optionalSession"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Transaction"}
      responses:
        "200":
          description: One result for each operation.
          headers:
            Pando-Index: {$ref: "#/components/headers/Pando-Index"}
            Idempotency-Replayed: {$ref: "#/components/headers/Idempotency-Replayed"}
          content:
            application/json:
              schema:
                type: object
                required: [zxid, results]
                properties:
                  zxid: {type: integer}
                  branch: {enum: [then, else]}
                  results: {type: array, items: {$ref: "#/components/schemas/Entry"}}
        "404": {$ref: "#/components/responses/Error"}
        "409": {$ref: "#/components/responses/Error"}
        "412": {$ref: "#/components/responses/Error"}
        default: {$ref: "#/components/responses/Error"}

  /v1/events/{path}:
    parameters: [{$ref: "#/components/parameters/path"}]
    get:
      operationId: streamEvents
      summary: Follow a node or a subtree as server-sent events
      description: |
        The node need not exist. Each event's name is the `type` of the Event in its data. `ready` comes once, after
        any events of the past. `reset` says that changes were lost, so whatever was read must be read again.
        `refused` ends the stream, when the caller may no longer read the node.

        A client that reconnects with Last-Event-ID gets every later event exactly once from any member, or `reset` if
        watchHistoryBytes does not reach back so far. A browser's EventSource gives up at any status but 200, so in
        place of 503, `Accept: text/event-stream` gets a stream that has the error in a comment and asks for a retry.
      parameters:
        - name: recursive
          in: query
          schema: {type: boolean}
          description: Everything below the node too, without `children` events.
        - {name: index, in: query, schema: {type: string}, description: Start after this zxid or event id.}
        - {name: Last-Event-ID, in: header, schema: {type: string}, description: The same; it overrides index.}
      responses:
        "200":
          description: The stream.
          content:
            text/event-stream:
              schema: {type: string}
              x-event-data: {$ref: "#/components/schemas/Event"}
        default: {$ref: "#/components/responses/Error"}

  /v1/history:
    get:
      operationId: getHistory
      summary: Show what this member's history covers
      parameters:
        - name: at
          in: query
          schema: {$ref: "#/components/schemas/Point"}
          description: Also find the zxid of this time.
      responses:
        "200":
          description: The range, the bounds and the gaps.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/History"}
        default: {$ref: "#/components/responses/Error"}

  /v1/history/changes/{path}:
    parameters: [{$ref: "#/components/parameters/path"}]
    get:
      operationId: getChanges
      summary: List the changes of a node, its children or its subtree
      description: The node need not exist.
      parameters:
        - $ref: "#/components/parameters/short"
        - $ref: "#/components/parameters/scope"
        - $ref: "#/components/parameters/from"
        - $ref: "#/components/parameters/to"
        - $ref: "#/components/parameters/order"
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/historyLimit"
        - $ref: "#/components/parameters/withData"
        - $ref: "#/components/parameters/consistency"
      responses:
        "200":
          description: A page. It may be empty although more follow.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Changes"}
        default: {$ref: "#/components/responses/Error"}

  /v1/history/sessions/{id}:
    parameters: [{name: id, in: path, required: true, schema: {$ref: "#/components/schemas/SessionId"}}]
    get:
      operationId: getSessionChanges
      summary: Show how a session began, moved and ended
      parameters:
        - name: scope
          in: query
          schema: {enum: [session, all], default: session}
          description: With all, also its writes and every change of its ephemeral nodes.
        - $ref: "#/components/parameters/from"
        - $ref: "#/components/parameters/to"
        - $ref: "#/components/parameters/order"
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/historyLimit"
        - $ref: "#/components/parameters/withData"
        - $ref: "#/components/parameters/consistency"
      responses:
        "200":
          description: A page. It may be empty although more follow.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Changes"}
        default: {$ref: "#/components/responses/Error"}

  /v1/history/nodes/{path}:
    parameters: [{$ref: "#/components/parameters/path"}]
    get:
      operationId: getPastNodes
      summary: Read a node, its children or its subtree as it was
      parameters:
        - name: at
          in: query
          schema: {$ref: "#/components/schemas/Point"}
          description: Required. Later pages keep the zxid of the first.
        - $ref: "#/components/parameters/scope"
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/historyLimit"
        - $ref: "#/components/parameters/withData"
        - $ref: "#/components/parameters/consistency"
      responses:
        "200":
          description: A page, with each node before those below it.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/PastNodes"}
        default: {$ref: "#/components/responses/Error"}

  /v1/history/diff/{path}:
    parameters: [{$ref: "#/components/parameters/path"}]
    get:
      operationId: getDiff
      summary: Compare two states of a subtree
      parameters:
        - name: from
          in: query
          schema: {$ref: "#/components/schemas/Point"}
          description: Required.
        - $ref: "#/components/parameters/to"
        - $ref: "#/components/parameters/withData"
        - $ref: "#/components/parameters/consistency"
      responses:
        "200":
          description: The nodes that differ.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Diff"}
        default: {$ref: "#/components/responses/Error"}

  /v1/history/locks/{path}:
    parameters: [{$ref: "#/components/parameters/path"}]
    get:
      operationId: getTenures
      summary: Show who held a lock or led an election, and how each tenure ended
      parameters:
        - $ref: "#/components/parameters/to"
        - name: limit
          in: query
          schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}
          description: How many changes of the contenders to look back.
        - $ref: "#/components/parameters/consistency"
      responses:
        "200":
          description: The contenders, in the order in which they joined.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Tenures"}
        default: {$ref: "#/components/responses/Error"}

  /v1/history/events/{path}:
    parameters: [{$ref: "#/components/parameters/path"}]
    get:
      operationId: streamChanges
      summary: Follow a node or a subtree, with old and new values
      description: |
        As /v1/events, but each event is a Change, the ids are different, and a stream can resume wherever the history
        reaches, also after a restart. Where the history is missing, it sends `reset` and goes on with the present.
      parameters:
        - {name: recursive, in: query, schema: {type: boolean}, description: Everything below the node too.}
        - {name: index, in: query, schema: {type: string}, description: Start after this zxid or event id.}
        - {name: Last-Event-ID, in: header, schema: {type: string}, description: The same; it overrides index.}
      responses:
        "200":
          description: The stream.
          content:
            text/event-stream:
              schema: {type: string}
              x-event-data: {anyOf: [{$ref: "#/components/schemas/Change"}, {$ref: "#/components/schemas/Event"}]}
        default: {$ref: "#/components/responses/Error"}

  /v1/history/restore/{path}:
    parameters: [{$ref: "#/components/parameters/path"}]
    post:
      operationId: restore
      summary: Make a subtree as it was, in one transaction
      description: |
        Ephemeral nodes are neither revived nor removed. Paths whose past is unknown are skipped; the other steps are
        then carried out, and the reply is the error `incomplete`. It fails with `changed` if somebody writes in the
        subtree meanwhile. To carry out exactly the plan of a dry run, send its `base` as if-unchanged-since.
      parameters:
        - name: at
          in: query
          schema: {$ref: "#/components/schemas/Point"}
          description: Required.
        - name: by
          in: query
          schema: {type: string, examples: ["0x1f", "digest:ann"]}
          description: |
            Only undo what this session or identity did after `at`. Nodes that others have changed since are left, as
            skip-changed. Fails with history_gap or forbidden unless every change and its author can be read.
        - {name: dry-run, in: query, schema: {type: boolean}, description: "Only plan the steps, and name the authors."}
        - $ref: "#/components/parameters/stepData"
        - name: force
          in: query
          schema: {type: boolean}
          description: Go ahead although the path is the root, or would itself be deleted.
        - name: skip-conflicts
          in: query
          schema: {type: boolean}
          description: |
            Leave keys that are locked, and ACLs that need `reopen`. Otherwise they fail the restore with `changed`.
        - name: reopen
          in: query
          schema: {type: boolean}
          description: Also restore ACLs that give somebody what the node, or its ancestor, has lost since.
        - name: if-unchanged-since
          in: query
          schema: {$ref: "#/components/schemas/Point"}
          description: Fail with `changed` if a node of the subtree, other than an ephemeral one, was written later.
        - $ref: "#/components/parameters/Idempotency-Key"
      responses:
        "200":
          description: The steps.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Restored"}
        default: {$ref: "#/components/responses/Error"}

  /v1/history/commands/{path}:
    parameters: [{$ref: "#/components/parameters/path"}]
    get:
      operationId: listCommands
      summary: List the recent commands and other writes in a subtree
      description: |
        Newest first, as far back as `pando history` looks. A client's repeats share the entry of the newest. A write is
        recorded as a command if its request has a header such as `Pando-Command: deploy`.
      parameters:
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 100, default: 20}}
        - $ref: "#/components/parameters/consistency"
      responses:
        "200":
          description: The list.
          content:
            application/json:
              schema:
                type: object
                required: [commands, more]
                properties:
                  more: {type: boolean, description: Some are left out.}
                  commands:
                    type: array
                    items:
                      type: object
                      required: [id, path, zxid, time, author, text]
                      properties:
                        id: {type: string}
                        verb: {type: string, description: Absent if no command was recorded.}
                        path: {type: string, description: The common ancestor of its nodes.}
                        zxid: {type: integer, description: Of its last change.}
                        time: {type: integer}
                        author: {type: string, description: For people.}
                        text: {type: string, description: For people.}
        default: {$ref: "#/components/responses/Error"}

  /v1/history/undo/{path}:
    parameters: [{$ref: "#/components/parameters/path"}]
    post:
      operationId: undo
      summary: Reverse the writes that an id stands for
      description: |
        All of them are reversed, also those outside the path. The path only matters to a caller who may not read the
        root: the writes must then lie in the subtrees of its roles, or below a readable ancestor of the path.
      parameters:
        - {name: id, in: query, schema: {type: string, examples: ["5e-3fa9c1", "0x5f..0x7a"]}, description: Required.}
        - {name: dry-run, in: query, schema: {type: boolean}, description: Only plan the steps.}
        - name: split
          in: query
          schema: {type: boolean}
          description: Use several transactions if one is too small. If it stops halfway, repeat it to continue.
        - $ref: "#/components/parameters/stepData"
        - name: skip-conflicts
          in: query
          schema: {type: boolean}
          description: Leave the nodes that others have changed since. Otherwise they fail the undo with `changed`.
        - name: reopen
          in: query
          schema: {type: boolean}
          description: As for a restore. The undo of a change of an ACL does not need it.
        - $ref: "#/components/parameters/Idempotency-Key"
      responses:
        "200":
          description: The steps.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Restored"}
        default: {$ref: "#/components/responses/Error"}

  /v1/session:
    post:
      operationId: openSession
      summary: Open a session
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                ttl:
                  $ref: "#/components/schemas/Duration"
                  default: 10s
                  description: The server keeps it between minSessionTimeout and maxSessionTimeout.
      responses:
        "201":
          description: The session.
          content:
            application/json:
              schema:
                type: object
                required: [id, ttlMs, token]
                properties:
                  id: {$ref: "#/components/schemas/SessionId"}
                  ttlMs: {type: integer}
                  token: {type: string, description: The secret for the header Pando-Session.}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: renewSession
      summary: Renew a session
      description: No other request keeps it alive. A renewal costs as much as a write.
      parameters: [{$ref: "#/components/parameters/session"}]
      responses:
        "200":
          description: It lives for at least ttlMs from when this request was sent.
          content:
            application/json:
              schema:
                type: object
                required: [id, ttlMs]
                properties:
                  id: {$ref: "#/components/schemas/SessionId"}
                  ttlMs: {type: integer}
        "410": {$ref: "#/components/responses/Error"}
        default: {$ref: "#/components/responses/Error"}
    get:
      operationId: getSession
      summary: Look at a session without renewing it
      parameters: [{$ref: "#/components/parameters/session"}]
      responses:
        "200":
          description: It is alive.
          content:
            application/json:
              schema:
                type: object
                required: [id, ttlMs, numEphemerals, ephemerals]
                properties:
                  id: {$ref: "#/components/schemas/SessionId"}
                  ttlMs: {type: integer}
                  numEphemerals: {type: integer}
                  ephemerals: {type: array, items: {type: string}, description: "The first 10,000 paths."}
        "410": {$ref: "#/components/responses/Error"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: closeSession
      summary: End a session, with its ephemeral nodes and locks
      parameters: [{$ref: "#/components/parameters/session"}]
      responses:
        "204": {description: Ended.}
        "410": {$ref: "#/components/responses/Error"}
        default: {$ref: "#/components/responses/Error"}

  /v1/sessions/{id}:
    parameters: [{name: id, in: path, required: true, schema: {$ref: "#/components/schemas/SessionId"}}]
    delete:
      operationId: terminateSession
      summary: End another client's session
      description: >-
        For its owner and administrators. The client is disconnected and cannot come back. It trusts its locks for its
        whole timeout, so the session expires only after that. Repeating the request does not postpone the expiry.
      parameters:
        - name: now
          in: query
          schema: {type: boolean}
          description: End it without waiting. Each of its locks can then have two holders.
        - $ref: "#/components/parameters/Idempotency-Key"
      responses:
        "200": {$ref: "#/components/responses/Terminated"}
        "202": {$ref: "#/components/responses/Terminated"}
        "404": {$ref: "#/components/responses/Error"}
        default: {$ref: "#/components/responses/Error"}

  /v1/locks/{path}:
    parameters: [{$ref: "#/components/parameters/path"}]
    put:
      operationId: acquireLock
      summary: Take a lock
      description: |
        With `ttl`, it opens a session for this acquisition alone, and returns a token. The member renews that session
        while the request waits, and closes it if the request fails or the client hangs up. After a lost reply or the
        member's death, the place stays in line for one TTL. An Idempotency-Key has no effect, since two callers must
        never get one token.

        With `Pando-Lock`, it renews that acquisition, for `ttl` if that is given. Other parameters have no effect.

        With `Pando-Session`, it uses the client's session. A session has one place in a lock's line, so the request can
        be repeated at any member, with the same body or none. Another body is taken for a second thread, and refused
        with `place_taken`. Without `stay`, it leaves the line when the wait ends or the client hangs up. A new
        PUT or a DELETE ends a request that still waits, with `superseded`. One that got 504 can still be applied after
        a DELETE, so the only certain way to give up is to end the session.

        It contends with pando_lock_new() and with Curator's InterProcessMutex and LeaderSelector; with a mode, with
        their read-write locks. The nodes of contenders, and the parents that it creates, inherit their ACL.
      parameters:
        - $ref: "#/components/parameters/lockTtl"
        - $ref: "#/components/parameters/lockToken"
        - $ref: "#/components/parameters/lockSession"
        - $ref: "#/components/parameters/patience"
        - $ref: "#/components/parameters/stay"
        - $ref: "#/components/parameters/kazoo"
        - $ref: "#/components/parameters/curator"
        - name: mode
          in: query
          schema: {enum: [read, write]}
          description: One side of a read-write lock. Without it, the lock is a mutex.
      requestBody: {$ref: "#/components/requestBodies/Contender"}
      responses:
        "200": {$ref: "#/components/responses/Held"}
        "409": {$ref: "#/components/responses/Error"}
        "410": {$ref: "#/components/responses/Error"}
        default: {$ref: "#/components/responses/Error"}
    get:
      operationId: getLock
      summary: See who holds a lock and who waits, or check a fencing token
      description: |
        It also shows semaphores, and the locks of etcd and Consul. Only a change of the node's children ends a wait.
        For a key that a session of Consul's has locked, `fence` and `since` are those of its last write. `?fence` also
        takes earlier revisions since that session acquired the key, as far as the history shows them.
      parameters:
        - name: tree
          in: query
          schema: {type: boolean}
          description: |
            List the locks at and below the path instead, as `pando locks` does. It goes with `short` and `consistency`.
        - name: held-longer
          in: query
          schema: {$ref: "#/components/schemas/Duration"}
          description: |
            As `tree`, but only the locks that `pando locks --held-longer` lists. A locked key of Consul's counts from
            its last write.
        - name: metrics
          in: query
          schema: {type: boolean}
          description: Sum up the subtree's locks for Prometheus instead, as `pando locks --metrics` does.
        - $ref: "#/components/parameters/short"
        - $ref: "#/components/parameters/fence"
        - $ref: "#/components/parameters/waiters"
        - $ref: "#/components/parameters/consistency"
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/wait"
      responses:
        "200":
          description: The contenders in order, or the locks of a subtree.
          headers:
            Pando-Index: {$ref: "#/components/headers/Pando-Index"}
          content:
            application/json:
              schema:
                anyOf: [{$ref: "#/components/schemas/Line"}, {$ref: "#/components/schemas/Locks"}]
            text/plain; version=0.0.4; charset=utf-8: {}
        "409": {$ref: "#/components/responses/Error"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: releaseLock
      summary: Release a lock, or leave its line
      description: With `Pando-Lock`, the URL may keep the parameters of the PUT. They have no effect.
      parameters:
        - $ref: "#/components/parameters/lockToken"
        - $ref: "#/components/parameters/lockSession"
        - $ref: "#/components/parameters/lockTtl"
      responses:
        "204": {description: The session has left the line.}
        "404": {$ref: "#/components/responses/Error"}
        "410": {$ref: "#/components/responses/Error"}
        default: {$ref: "#/components/responses/Error"}

  /v1/elections/{path}:
    parameters: [{$ref: "#/components/parameters/path"}]
    put:
      operationId: campaign
      summary: Stand for leader
      description: As a lock, with the nodes of pando_leader_new() and Curator's LeaderLatch.
      parameters:
        - $ref: "#/components/parameters/lockTtl"
        - $ref: "#/components/parameters/lockToken"
        - $ref: "#/components/parameters/lockSession"
        - $ref: "#/components/parameters/patience"
        - $ref: "#/components/parameters/stay"
        - $ref: "#/components/parameters/kazoo"
        - $ref: "#/components/parameters/curator"
      requestBody: {$ref: "#/components/requestBodies/Contender"}
      responses:
        "200": {$ref: "#/components/responses/Held"}
        "409": {$ref: "#/components/responses/Error"}
        default: {$ref: "#/components/responses/Error"}
    get:
      operationId: getElection
      summary: See the leader and the other candidates, or check a fencing token
      parameters:
        - $ref: "#/components/parameters/fence"
        - $ref: "#/components/parameters/waiters"
        - $ref: "#/components/parameters/consistency"
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/wait"
      responses:
        "200": {$ref: "#/components/responses/Line"}
        "409": {$ref: "#/components/responses/Error"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: resign
      summary: Resign, or withdraw from an election
      parameters:
        - $ref: "#/components/parameters/lockToken"
        - $ref: "#/components/parameters/lockSession"
        - $ref: "#/components/parameters/lockTtl"
      responses:
        "204": {description: The session has left the line.}
        "404": {$ref: "#/components/responses/Error"}
        default: {$ref: "#/components/responses/Error"}

  /v1/config/{application}/{profiles}:
    parameters: [{$ref: "#/components/parameters/application"}, {$ref: "#/components/parameters/profiles"}]
    get:
      operationId: getConfig
      summary: Read an application's configuration layers, as of one zxid
      description: |
        The caller must be able to read every layer. pando-config(1) gives the rules of a Spring root, where an unknown
        label gets 404. On an ordinary root, each layer is a source of strings, without the keys that a more specific
        layer overrides, so Spring gets what `pando config get` shows. Only lists differ: if one layer has [x, y] and a
        more specific one has [a], Spring sees [a], whereas other readers see [a, y]. An application's local file for a
        profile overrides the layers without a profile, and is itself overridden by those with that profile.

        Below the server's httpDecryptRoots, secrets are decrypted. If the reply would have one, the caller must have
        logged in (else login_required), over HTTPS or loopback (else forbidden). It must also be the super user, or
        have a role for decryption, as pando-key(1) describes. A secret that the server's key ring cannot
        decrypt fails the request with undecryptable.
      parameters:
        - $ref: "#/components/parameters/format"
        - $ref: "#/components/parameters/root"
        - $ref: "#/components/parameters/consistency"
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/wait"
      responses:
        "200": {$ref: "#/components/responses/Config"}
        "404": {$ref: "#/components/responses/Error"}
        "422": {$ref: "#/components/responses/Error"}
        default: {$ref: "#/components/responses/Error"}

  /v1/config/{application}/{profiles}/{label}:
    parameters:
      - $ref: "#/components/parameters/application"
      - $ref: "#/components/parameters/profiles"
      - {name: label, in: path, required: true, schema: {type: string}, description: "A label, or a branch."}
    get:
      operationId: getLabelledConfig
      summary: The same with a label
      parameters:
        - $ref: "#/components/parameters/format"
        - $ref: "#/components/parameters/root"
        - $ref: "#/components/parameters/consistency"
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/wait"
      responses:
        "200": {$ref: "#/components/responses/Config"}
        "404": {$ref: "#/components/responses/Error"}
        "422": {$ref: "#/components/responses/Error"}
        default: {$ref: "#/components/responses/Error"}

  /v1/whoami:
    get:
      operationId: whoAmI
      summary: See the identities by which ACLs and roles judge the caller
      responses:
        "200":
          description: The identities, without password hashes.
          content:
            application/json:
              schema:
                type: object
                required: [identities]
                properties:
                  rights:
                    description: The rights that are needed in every access mode.
                    type: array
                    items: {type: string, enum: [administrator, backup]}
                  limits:
                    description: The limits of the caller's roles, each as "ROLE WHAT N".
                    type: array
                    items: {type: string}
                  subtrees:
                    description: If roles keep the caller from reading the root, the existing subtrees that it may read.
                    type: array
                    items: {type: string}
                  identities:
                    type: array
                    items:
                      type: object
                      required: [scheme, id]
                      properties: {scheme: {type: string}, id: {type: string}}
        default: {$ref: "#/components/responses/Error"}

  /v1/limits:
    get:
      operationId: getLimits
      summary: Get the bounds that a request must keep to
      responses:
        "200":
          description: They are the same for all callers.
          content:
            application/json:
              schema:
                type: object
                required: [maxTxnItems]
                properties:
                  maxTxnItems: {type: integer, description: "Operations of a transaction, and also its conditions."}
        default: {$ref: "#/components/responses/Error"}

  /v1/openapi.yaml:
    get:
      operationId: getDescription
      summary: Get this file
      responses:
        "200":
          description: This file.
          content:
            application/yaml: {}

components:
  securitySchemes:
    basic:
      type: http
      scheme: basic
      description: |
        An account or a digest login. With the header X-Requested-With, a 401 has no WWW-Authenticate, so that a browser
        opens no dialog of its own.
    certificate: {type: mutualTLS, description: Gives the x509 identity of the certificate's subject.}

  parameters:
    path: {name: path, in: path, required: true, schema: {type: string}, description: The node's path.}
    application:
      name: application
      in: path
      required: true
      schema: {type: string}
      description: One name or, on a Spring root, several with commas. ROOT/-/ before it stands for ?root=/ROOT.
    profiles:
      name: profiles
      in: path
      required: true
      schema: {type: string}
      description: Up to 16 names, separated by commas. Later ones take precedence.
    format:
      name: format
      in: query
      schema: {enum: [spring, json, properties, yaml, env], default: spring}
      description: All but spring merge the layers and expand references.
    root: {name: root, in: query, schema: {type: string, default: /config}, description: The configuration's root.}
    consistency:
      name: consistency
      in: query
      schema: {enum: [local, linearizable]}
      description: >-
        A linearizable read asks the leader first, and a local one may lag behind writes at other members. Without this
        parameter a read is linearizable, except that a read-only member answers it with the header Pando-Stale.
    index:
      name: index
      in: query
      schema: {type: integer, minimum: 0}
      description: The Pando-Index of an earlier reply. Delays this one until something has changed since.
    wait:
      name: wait
      in: query
      schema: {$ref: "#/components/schemas/Duration", default: 60s}
      description: How long index may delay the reply; at most 10m.
    short:
      name: short
      in: query
      schema: {type: boolean}
      description: The path may be the short form of a key of etcd's or Consul's, as in pando-keyspace(1).
    protect:
      name: protect
      in: query
      schema: {type: boolean}
      description: |
        Fail with in_use if a node is part of a lock. This is checked just before the write. Unless it is false, a
        recursive delete fails like that if its subtree has what is certainly a lock in use. The search stops the
        write if it exceeds 10,000 nodes, or 50,000 for all operations of a transaction's branch.
    version:
      name: version
      in: query
      schema: {type: integer}
      description: Only if the node has this version, which cannot be -1; for an ACL, this aversion.
    If-Match:
      name: If-Match
      in: header
      schema: {type: string}
      description: Only if the node has this ETag; with `*`, if it exists. Writes outside /v1/nodes refuse it.
    Pando-Command:
      name: Pando-Command
      in: header
      schema: {type: string, pattern: "^[a-z -]{1,24}$"}
      description: The verb under which the history lists this write.
    Idempotency-Key:
      name: Idempotency-Key
      in: header
      schema: {type: string, minLength: 1, maxLength: 255}
      description: |
        If this caller's write with this key has succeeded before, its reply is repeated instead, and a different
        request fails with key_reused. Callers are told apart by their login or certificate, or else by their address.

        Keys are kept for 24 hours in a table of 16 MiB, which holds about 26,000 single writes. One address may fill
        three quarters of it; two addresses share that allowance with a chance of one in a thousand. In a full table, a
        new key replaces the oldest of the address that uses the most. If that is not a minute old, the write fails with
        too_many_keys, so one address can sustain about 300 such writes a second.

        A retry gets already_applied if the first attempt succeeded but its reply was not kept, or if `short` or
        `protect` would now refuse it. A reply of over 1 KiB is kept only while its address uses less than 5 MiB, and
        that of a restore or an undo never.
    session:
      {name: Pando-Session, in: header, required: true, schema: {type: string}, description: A session's token.}
    lockTtl:
      name: ttl
      in: query
      schema: {$ref: "#/components/schemas/Duration"}
      description: >-
        For how long it stays without a renewal. One above maxSessionTimeout is refused, and one below minSessionTimeout
        is raised to that.
    lockToken:
      name: Pando-Lock
      in: header
      schema: {type: string}
      description: The token that a PUT with `ttl` has returned for this path.
    lockSession:
      name: Pando-Session
      in: header
      schema: {type: string}
      description: A session's token, instead of `ttl` and `Pando-Lock`.
    optionalSession:
      name: Pando-Session
      in: header
      schema: {type: string}
      description: The token of the session that owns new ephemeral nodes.
    patience:
      name: wait
      in: query
      schema: {$ref: "#/components/schemas/Duration", default: "0"}
      description: How long to wait in line; at most 10m. Waiting does not renew the session.
    stay:
      name: stay
      in: query
      schema: {type: boolean}
      description: Keep the place in line when the wait ends, for the next request.
    kazoo:
      name: kazoo
      in: query
      schema: {type: boolean}
      description: As --kazoo in pando-lock(1), so that a reader shares with kazoo's readers.
    curator:
      name: curator
      in: query
      schema: {type: boolean}
      description: As --curator in pando-lock(1), for libraries that know only Curator's node names.
    fence:
      name: fence
      in: query
      schema: {type: integer, minimum: 0}
      description: Fail with stale_fence unless a holder has this fencing token. The read is linearizable.
    waiters:
      name: limit
      in: query
      schema: {type: integer, minimum: 0, maximum: 10000, default: 1000}
      description: Waiters to list.
    scope:
      name: scope
      in: query
      schema: {enum: [node, children, tree], default: node}
      description: The node alone, with its children, or with everything below it.
    from: {name: from, in: query, schema: {$ref: "#/components/schemas/Point"}, description: Only after this point.}
    to: {name: to, in: query, schema: {$ref: "#/components/schemas/Point"}, description: The default is now.}
    order: {name: order, in: query, schema: {enum: [oldest, newest], default: oldest}, description: Which come first.}
    after: {name: after, in: query, schema: {type: string}, description: The `next` of the previous page.}
    historyLimit: {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}}
    withData: {name: data, in: query, schema: {type: boolean, default: true}, description: Whether to include data.}
    stepData:
      name: data
      in: query
      schema: {type: boolean, default: false}
      description: Add `before` and `after` to the first 200 writes, or to fewer once their values reach 1 MiB.

  headers:
    ETag:
      schema: {type: string, pattern: '^"[0-9]+(-[0-9]+)?"$'}
      description: For If-Match. It changes whenever the node is set or created anew. An ACL has its own, likewise.
    Pando-Index:
      schema: {type: integer}
      description: The zxid from which to wait for the next change.
    Idempotency-Replayed:
      schema: {const: "true"}
      description: The write was applied earlier, and this is the reply to that.

  requestBodies:
    Contender:
      description: Names the contender for people, in at most 1,024 bytes. The default is the caller's address.
      content:
        text/plain: {}

  responses:
    Written:
      description: The node was set (200) or created (201).
      headers:
        ETag: {$ref: "#/components/headers/ETag"}
        Pando-Index: {$ref: "#/components/headers/Pando-Index"}
        Idempotency-Replayed: {$ref: "#/components/headers/Idempotency-Replayed"}
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Node"}
    Config:
      description: The configuration, in the format that was asked for.
      headers:
        Pando-Index: {$ref: "#/components/headers/Pando-Index"}
      content:
        application/json:
          schema:
            anyOf: [{$ref: "#/components/schemas/Environment"}, {$ref: "#/components/schemas/Values"}]
        application/yaml: {}
        text/plain; charset=utf-8: {}
    Terminated:
      description: The session has ended (200), or will expire after its timeout (202).
      headers:
        Idempotency-Replayed: {$ref: "#/components/headers/Idempotency-Replayed"}
      content:
        application/json:
          schema:
            type: object
            required: [id, ttlMs]
            properties:
              id: {$ref: "#/components/schemas/SessionId"}
              ttlMs: {type: integer, description: Its timeout.}
              warning: {type: string, description: "With `now`: of two holders."}
    Held:
      description: The session holds it.
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Contender"}
    Line:
      description: The contenders, in order.
      headers:
        Pando-Index: {$ref: "#/components/headers/Pando-Index"}
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Line"}
    Error:
      description: The request has failed.
      headers:
        Pando-Index: {$ref: "#/components/headers/Pando-Index"}
      content:
        application/json:
          schema:
            type: object
            required: [error]
            properties:
              error: {$ref: "#/components/schemas/Error"}

  schemas:
    Duration: {type: string, pattern: '^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h|d))+)$'}
    SessionId: {type: string, pattern: "^0x[0-9a-f]+$"}
    Data: {type: [string, "null"], description: "The data, if they are UTF-8 or null."}
    Data64: {type: string, contentEncoding: base64, description: "Any other data, in place of `data`."}
    Acl:
      type: array
      minItems: 1
      items: {type: string, pattern: "^[^:]+:.*:[cdrwa]*$", examples: ["world:anyone:r"]}
    Leased:
      const: true
      description: The node's owner stands for the lease of an etcd or Consul key, and is no session.
    Stat:
      type: object
      required:
        [czxid, mzxid, pzxid, ctime, mtime, version, cversion, aversion, ephemeralOwner, dataLength, numChildren]
      properties:
        czxid: {type: integer, description: The zxid that created the node.}
        mzxid: {type: integer, description: The zxid of the last set.}
        pzxid: {type: integer, description: The zxid at which a child last came or went.}
        ctime: {type: integer, description: Milliseconds since 1970.}
        mtime: {type: integer}
        version: {type: integer, description: Counts sets.}
        cversion: {type: integer, description: Counts children that came or went.}
        aversion: {type: integer, description: Counts changes of the ACL.}
        ephemeralOwner: {$ref: "#/components/schemas/SessionId", description: 0x0 for none.}
        dataLength: {type: integer}
        numChildren: {type: integer}
        leased: {$ref: "#/components/schemas/Leased"}
        container: {const: true, description: Only in replies to reads.}
        ttlMs: {type: integer, description: Only in replies to reads.}
    Node:
      type: object
      required: [path, stat]
      properties:
        path: {type: string}
        data: {$ref: "#/components/schemas/Data"}
        data64: {$ref: "#/components/schemas/Data64"}
        stat: {$ref: "#/components/schemas/Stat"}
        own: {type: boolean, description: "The servers keep the node for themselves, so leave it out of a copy."}
    Entry:
      type: object
      description: A node among several.
      required: [path]
      properties:
        path: {type: string}
        data: {$ref: "#/components/schemas/Data"}
        data64: {$ref: "#/components/schemas/Data64"}
        stat: {$ref: "#/components/schemas/Stat"}
        own: {type: boolean, description: As for a Node.}
        error: {enum: [forbidden, no_node], description: Why it could not be read.}
    NodeAcl:
      type: object
      required: [path, stat, acl]
      properties:
        path: {type: string}
        stat: {$ref: "#/components/schemas/Stat"}
        acl: {$ref: "#/components/schemas/Acl"}
    Count:
      type: object
      required: [path, descendants]
      properties:
        path: {type: string}
        descendants: {type: integer}
    Lease:
      type: object
      required: [kind, id]
      properties:
        kind: {enum: [lease, session], description: The name for it in etcd or in Consul.}
        id: {type: string, description: As etcdctl or Consul writes it.}
        ttlMs: {type: integer, description: As it was granted. Only for etcd's.}
    Use:
      type: object
      required: [path, owned, unowned, keyspaces, more, hidden]
      properties:
        path: {type: string}
        unowned:
          type: array
          description: Persistent nodes that are certainly part of a lock; one stands for its siblings.
          items:
            type: object
            required: [path, lock]
            properties:
              path: {type: string}
              lock: {type: string}
        owned:
          type: array
          items:
            type: object
            required: [path, owner]
            properties:
              path: {type: string}
              owner: {enum: [session, lease]}
              ephemeralOwner:
                $ref: "#/components/schemas/SessionId"
                description: Absent for a lock's contender that the caller may not read.
              lock: {type: string, description: The path of the lock that the node is part of.}
              guess: {type: string, description: "Why that is only a guess, if it is."}
        keyspaces: {type: array, items: {type: string}, description: The roots of all keyspaces.}
        keyspacesHidden: {type: boolean, description: "The caller may not read their list, so it is empty."}
        undeletable: {type: string, description: "Why nobody may delete this node, if that is so."}
        unsettable: {type: string, description: Likewise for setting its data.}
        more:
          type: boolean
          description: >
            The search ended early, after 10,000 nodes at most. In a larger subtree it looks only at ephemeral nodes and
            keyspaces, if the caller may read the way to each.
        undoBytes:
          type: integer
          description: >
            If every node was looked at: about what an undo of their deletion needs. Compare it with the history's
            maxUndoBytes.
        hidden: {type: boolean, description: The caller may not read some nodes.}
    Children:
      type: object
      required: [path, stat, children]
      properties:
        path: {type: string}
        stat: {$ref: "#/components/schemas/Stat"}
        children: {type: array, items: {type: string}, description: In the order of their bytes.}
        next: {type: string, description: "For `after`; absent on the last page."}
    Tree:
      type: object
      required: [path, nodes]
      properties:
        path: {type: string}
        nodes: {type: array, items: {$ref: "#/components/schemas/Entry"}}
        next: {type: string, description: "For `after`; absent on the last page. A page may be empty."}
    NodeInput:
      type: object
      minProperties: 1
      additionalProperties: false
      properties:
        data: {$ref: "#/components/schemas/Data"}
        data64: {$ref: "#/components/schemas/Data64"}
        acl: {$ref: "#/components/schemas/Acl"}
    AclInput:
      type: object
      additionalProperties: false
      required: [acl]
      properties:
        acl: {$ref: "#/components/schemas/Acl"}
    Transaction:
      type: object
      additionalProperties: false
      description: Without `if`, `ops` needs at least one operation, and there is no `else`.
      properties:
        if: {type: array, minItems: 1, maxItems: 1000, items: {$ref: "#/components/schemas/Condition"}}
        ops: {type: array, maxItems: 1000, items: {$ref: "#/components/schemas/Operation"}}
        else: {type: array, maxItems: 1000, items: {$ref: "#/components/schemas/Operation"}}
    Operation:
      type: object
      description: |
        A create takes data, acl and the kinds of node; a set needs data and takes version; a delete or check takes
        version. A get can be mixed with other operations only in a transaction with conditions.

        Two operations let a copy of a node continue where the original stopped. An amend directly follows a create or
        set of the same path, and makes the node's version and aversion at least those given. A raise does the same for
        the number of the node's next sequential child. It needs the admin permission, and a transaction can have one.
      additionalProperties: false
      required: [op, path]
      properties:
        op: {enum: [create, set, delete, check, get, amend, raise]}
        path: {type: string}
        data: {$ref: "#/components/schemas/Data"}
        data64: {$ref: "#/components/schemas/Data64"}
        acl: {$ref: "#/components/schemas/Acl"}
        sequential: {type: boolean}
        ephemeral: {type: boolean}
        container: {type: boolean}
        ttl: {$ref: "#/components/schemas/Duration"}
        version: {type: integer, default: -1}
        aversion: {type: integer, minimum: 0}
        sequence: {type: integer, minimum: 0}
        parents: {type: boolean, description: "Of a create: create missing parents too."}
        recursive: {type: boolean, description: "Of a delete: delete the subtree, of up to 10,000 nodes."}
        plaintext: {type: boolean, description: "Of a set: let a plain value replace a secret."}
        absent: {type: boolean, description: "Of a check: the node must not exist."}
    Condition:
      type: object
      description: Compares one property of a node with a value. On a missing node, only `exists` can hold.
      additionalProperties: false
      required: [path]
      properties:
        path: {type: string}
        is: {enum: ["=", "!=", "<", "<=", ">", ">="], default: "=", description: The node's value is on the left.}
        exists: {type: boolean}
        data: {$ref: "#/components/schemas/Data"}
        data64: {$ref: "#/components/schemas/Data64"}
        version: {type: integer}
        cversion: {type: integer}
        aversion: {type: integer}
        czxid: {type: integer}
        mzxid: {type: integer}
        pzxid: {type: integer}
        numChildren: {type: integer}
    Event:
      type: object
      required: [type, path]
      properties:
        type: {enum: [created, changed, deleted, children, ready, reset, refused]}
        path: {type: string}
        zxid: {type: integer, description: Absent from a reset and a refusal.}
        message: {type: string, description: The reason for a refusal.}
    Values: {type: object, additionalProperties: {type: string}}
    Environment:
      type: object
      description: What Spring Cloud Config clients read.
      required: [name, profiles, label, version, state, propertySources]
      properties:
        name: {type: string}
        profiles: {type: array, items: {type: string}}
        label: {type: [string, "null"]}
        version: {type: string, description: "A zxid. It rises when these layers change, or any layer comes or goes."}
        state: {type: "null"}
        propertySources:
          type: array
          description: The layers that have keys, the most specific first. References are not expanded.
          items:
            type: object
            required: [name, source]
            properties:
              name: {type: string, description: "The layer's name, with a slash for its comma."}
              source: {type: object, additionalProperties: {type: [string, number, boolean]}}
    Contender:
      type: object
      required: [id, fence, shared, session, since, node]
      properties:
        id: {type: string}
        fence: {type: integer, description: The fencing token. It is larger for each later holder.}
        shared: {type: boolean, description: Whether it is a reader or has a semaphore's lease.}
        shard: {type: integer, description: "The number of its shard, at a path of `pando shards`."}
        session: {$ref: "#/components/schemas/SessionId"}
        leased: {$ref: "#/components/schemas/Leased"}
        since: {type: integer, description: "When it joined the line, in milliseconds since 1970."}
        node: {type: string, description: Its node. A transaction that checks it is fenced.}
        lease: {type: string, description: The etcd lease or Consul session after which its key is named.}
        unowned: {$ref: "#/components/schemas/Unowned"}
        ending: {type: boolean, description: "Somebody has ended its session, which now waits for its timeout."}
        irrevocable:
          enum: [keyspace, recipe, latch]
          description: |
            Of a holder that `pando revoke` would refuse: it is a key, its recipe is unknown, or a Curator LeaderLatch
            may lead or be next in line.
        token: {type: string, description: "In the reply to PUT with ttl: the secret for the header Pando-Lock."}
        ttlMs: {type: integer, description: "With ttl or Pando-Lock: the TTL that applies."}
        safeMs:
          type: integer
          description: "Likewise: for how long nobody else gets the lock, counted from when this request was sent."
        revoked: {type: boolean, description: "In the reply to a renewal: `pando revoke` has asked for its release."}
        warning:
          type: string
          description: "In the reply to PUT: it waited for a contender with another kind of name."
    Unowned: {type: string, description: "Present if the contender's node is persistent. It names the remedy."}
    Locks:
      type: object
      required: [path, locks, more, hidden, ownedOnly]
      properties:
        path: {type: string}
        locks:
          type: array
          items:
            type: object
            description: Its id, since, session and unowned are those of the first holder.
            required: [path, numHolders, numWaiters]
            properties:
              path: {type: string}
              numHolders: {type: integer}
              numWaiters: {type: integer}
              id: {type: string, description: Its first 200 bytes.}
              since: {type: integer, description: "When it joined the line, in milliseconds since 1970."}
              heldSince: {type: integer, description: "With `held-longer`: when it began to hold, if that is known."}
              session: {$ref: "#/components/schemas/SessionId"}
              unowned: {$ref: "#/components/schemas/Unowned"}
              guess: {type: string, description: "Why this is only a guess, if it is."}
        more: {type: boolean, description: "The search ended early, after 10,000 nodes at most."}
        hidden: {type: boolean, description: The caller may not read some nodes.}
        ownedOnly:
          type: boolean
          description: The subtree has 10,000 nodes or more, so a lock whose nodes are all persistent is left out.
    Line:
      type: object
      required: [path, holders, waiters, numWaiters]
      properties:
        path: {type: string}
        holders: {type: array, items: {$ref: "#/components/schemas/Contender"}}
        waiters: {type: array, items: {$ref: "#/components/schemas/Contender"}}
        numWaiters: {type: integer}
        guess: {type: string, description: "Why the holders are only a guess, if they are."}
    Point:
      type: string
      description: A zxid, a time with its zone, an age, or `now`.
      examples: ["1234", "0x4d2", "2026-12-26T14:30:00Z", "10m"]
    Gap:
      type: object
      description: Changes that this member does not know. A list ends there; other questions fail with history_gap.
      required: [afterZxid, afterTime, reason, text]
      properties:
        path: {type: string, description: In subtreeGaps; absent there for the events of sessions.}
        afterZxid: {type: integer, description: The last zxid before the gap.}
        lastZxid: {type: integer, description: "The last in it. Absent, like lastTime, while a subtree is excluded."}
        afterTime: {type: integer, description: 0 if unknown.}
        lastTime: {type: integer}
        reason: {enum: [overload, snapshot, disk-full, "off", crash, replaced, corrupt, folded, excluded]}
        text: {type: string}
    History:
      type: object
      required: [member, oldestZxid, oldestTime, newestZxid, newestTime, bytes, maxBytes, maxAgeMs, gaps]
      properties:
        member: {type: integer}
        oldestZxid: {type: integer, description: "Changes after it are kept, but for the gaps."}
        oldestTime: {type: integer, description: Milliseconds since 1970; 0 at the ensemble's beginning.}
        newestZxid: {type: integer}
        newestTime: {type: integer}
        bytes: {type: integer}
        maxBytes: {type: integer}
        maxUndoBytes: {type: integer, description: The memory for an undo with split. It grows with httpMaxBufferBytes.}
        maxAgeMs: {type: integer}
        gaps: {type: array, items: {$ref: "#/components/schemas/Gap"}}
        subtreeGaps: {type: array, items: {$ref: "#/components/schemas/Gap"}, description: Each hides one subtree.}
        at: {type: integer, description: The zxid of the parameter.}
    PastNode:
      type: object
      properties:
        path: {type: string}
        data: {$ref: "#/components/schemas/Data"}
        data64: {$ref: "#/components/schemas/Data64"}
        acl: {$ref: "#/components/schemas/Acl"}
        stat: {$ref: "#/components/schemas/Stat"}
        error:
          enum: [forbidden, unknown]
          description: There are no data, ACL or Stat. The nodes below one that is forbidden are left out.
        unknown:
          type: array
          items: {enum: [data, children, subtree]}
          description: |
            What the history does not know: its data, whether it had more children than are listed, or anything at and
            below this path, even whether it existed.
    Change:
      type: object
      required: [zxid, index, time, event, cause, identities, redacted, http, text]
      properties:
        type: {type: string, description: "In a stream, the same as event."}
        zxid: {type: integer}
        index: {type: integer, description: Among the changes of that zxid.}
        time: {type: integer, description: "Milliseconds since 1970, by the leader's clock."}
        event:
          enum: [created, changed, acl, deleted, session-opened, session-attached, session-terminated, session-ended]
        cause:
          enum: [request, session-closed, session-expired, grace-expired, ttl-expired, container-emptied, membership,
                 session-terminated, lease-revoked, lease-expired, watch-refused]
        ending:
          description: Of a deletion. An ephemeral node that its own session deletes is `released`.
          enum: [released, deleted, deleted-recursively, session-closed, session-expired, grace-expired, ttl-expired,
                 session-terminated, container-emptied, lease-revoked, lease-expired]
        path: {type: string}
        session: {$ref: "#/components/schemas/SessionId", description: "That made the request, or ended."}
        address: {type: string}
        identities:
          type: array
          items: {type: object, required: [scheme, id], properties: {scheme: {type: string}, id: {type: string}}}
        redacted: {type: boolean, description: The caller lacks ADMIN and is shown no address or identities.}
        http: {type: boolean}
        member: {type: integer, description: "That took the handshake, or last heard from an expired session."}
        timeoutMs: {type: integer}
        silenceMs: {type: integer}
        command:
          type: object
          description: The recorded command that it is part of, as its author claims.
          properties: {id: {type: string}, verb: {type: string}}
        fold:
          type: object
          description: |
            Later changes that this one stands for, and that are not kept. Only with order=newest; the other order ends
            there with a gap.
          required: [count, lastZxid, lastTime, ofSiblings, otherAuthors]
          properties:
            count: {type: integer}
            lastZxid: {type: integer}
            lastTime: {type: integer}
            ofSiblings: {type: boolean, description: "They concern new children of its parent, not its data."}
            otherAuthors: {type: boolean}
        text: {type: string, description: "Who and why, for people."}
        before: {$ref: "#/components/schemas/PastNode"}
        after: {$ref: "#/components/schemas/PastNode"}
    Changes:
      type: object
      required: [changes, hidden]
      properties:
        path: {type: string, description: With `short`; the node that was meant.}
        changes: {type: array, items: {$ref: "#/components/schemas/Change"}}
        hidden: {type: integer, description: Changes that the caller may not read.}
        next: {type: string, description: "For `after`; absent on the last page."}
        gap: {$ref: "#/components/schemas/Gap", description: The list ends here. Go beyond it with `from` or `to`.}
        oldest: {const: true, description: Nothing older is kept.}
    PastNodes:
      type: object
      required: [path, at, nodes]
      properties:
        path: {type: string}
        at: {type: integer}
        nodes: {type: array, items: {$ref: "#/components/schemas/PastNode"}}
        incomplete: {const: true, description: Something that was asked for is unknown on this page.}
        next: {type: string, description: "For `after`; absent on the last page."}
    Diff:
      type: object
      required: [path, from, to, differences]
      properties:
        path: {type: string}
        from: {type: integer}
        to: {type: integer}
        incomplete: {const: true, description: The history does not know all of both states.}
        differences:
          type: array
          items:
            type: object
            required: [path, change]
            properties:
              path: {type: string}
              change:
                enum: [created, deleted, changed, unknown]
                description: unknown if the caller may not read it, or the history does not know.
              before: {$ref: "#/components/schemas/PastNode"}
              after: {$ref: "#/components/schemas/PastNode"}
    Tenures:
      type: object
      required: [path, tenures, hidden, more]
      properties:
        path: {type: string}
        hidden: {type: integer, description: "Unless it is 0, unreadable contenders may have held the lock instead."}
        more: {type: boolean, description: Older changes were not looked at.}
        gap: {$ref: "#/components/schemas/Gap", description: The tenures are known only since this gap.}
        tenures:
          type: array
          items:
            type: object
            required: [id, node, session, shared, state]
            properties:
              id: {type: string}
              node: {type: string}
              session: {$ref: "#/components/schemas/SessionId"}
              leased: {$ref: "#/components/schemas/Leased"}
              shared: {type: boolean}
              state: {enum: [waiting, holding, ended, gave-up], description: One that gave up never held the lock.}
              guess: {type: string, description: "Why it is only a guess that it held the lock, if it is."}
              joined: {$ref: "#/components/schemas/Change", description: Absent if that was earlier.}
              acquired: {$ref: "#/components/schemas/Change", description: What made it the holder.}
              ended: {$ref: "#/components/schemas/Change", description: Absent while it is there.}
    Restored:
      type: object
      required: [path, at, base, dryRun, needsForce, steps, writes, unknown]
      properties:
        path: {type: string}
        at: {type: integer}
        base: {type: integer, description: The zxid of the state that the steps start from.}
        dryRun: {type: boolean}
        needsForce: {type: boolean}
        writes: {type: integer, description: The steps after so many only tell what is left alone.}
        transactions: {type: integer}
        tooLarge: {type: boolean, description: "Of a dry run: the steps would fail with too_large."}
        zxid: {type: integer, description: Of the last transaction; absent if none was made.}
        conflicts: {type: integer, description: Steps that need skip-conflicts.}
        id: {type: string, description: Of an undo.}
        complete: {type: boolean, description: "Of an undo: false if it leaves a lasting effect as it is."}
        unknown: {type: integer, description: "Steps that are skip-unknown. Unless it is 0, the restore is incomplete."}
        by: {type: string}
        authors:
          type: array
          description: "Of a dry run: those who have changed the nodes that it would write; at most 100."
          items:
            type: object
            required: [text, identities, redacted, changes]
            properties:
              text: {type: string, description: For people.}
              session: {$ref: "#/components/schemas/SessionId"}
              identities: {$ref: "#/components/schemas/Change/properties/identities"}
              redacted: {type: boolean}
              changes: {type: integer}
        warning: {type: string, description: "Present if the plan may lose or double a node that was moved."}
        authorsComplete: {type: boolean, description: "Of a dry run: false if there may be further authors."}
        steps:
          type: array
          items:
            type: object
            required: [path, action]
            properties:
              path: {type: string}
              action:
                enum: [delete, create, set, set-acl, skip-ephemeral, keep-ephemeral, keep-parent, skip-blocked,
                       skip-unknown, skip-changed, skip-leased, keep-leased, skip-contender, skip-held, skip-recreated,
                       keep-version, keep-acl, skip-reopen]
              reason: {type: string, description: Why the node is not as it was.}
              before: {$ref: "#/components/schemas/PastNode"}
              after: {$ref: "#/components/schemas/PastNode"}
        lostVersions: {type: integer, description: "Nodes that come back with a lower version, such as keys."}
        lostEphemerals:
          type: array
          description: Up to 1,000 sessions whose ephemeral nodes somebody deleted. Some may have ended since.
          items:
            type: object
            properties:
              session: {type: string}
              nodes: {type: integer}
              path: {type: string, description: One of the nodes.}
    Error:
      type: object
      required: [code, message, path, remedy]
      properties:
        code:
          type: string
          description: For programs. The HTTP server has further codes for malformed requests and its limits.
          x-statuses:
            bad_request: [400]
            bad_path: [400]
            bad_acl: [400]
            session_required: [400]
            bad_token: [400]
            login_failed: [401]
            login_required: [401]
            forbidden: [401, 403]
            no_node: [404, 412]
            no_session: [404]
            not_in_line: [404]
            node_exists: [409, 412]
            not_empty: [409]
            ephemeral_parent: [409]
            contended: [409]
            in_use: [409]
            secret_moved: [409]
            encrypted: [409]
            busy: [409]
            superseded: [409]
            place_taken: [409]
            stale_fence: [409]
            history_gap: [409]
            incomplete: [409]
            already_applied: [409]
            session_expired: [410]
            lock_lost: [410]
            history_pruned: [410]
            changed: [412]
            too_large: [413]
            key_reused: [422]
            bad_config: [422]
            undecryptable: [422]
            too_many_keys: [429]
            internal: [500]
            history_off: [501]
            ttl_disabled: [501]
            read_only: [503]
            unavailable: [503]
            overloaded: [503]
            outcome_unknown: [504]
            quota_exceeded: [507]
            limit_reached: [507]
        message: {type: string}
        path: {type: string, description: "The node, or the request's path if there is none."}
        remedy: {type: string}
        operation: {type: integer, description: "Of a transaction: the operation that failed, from 0."}
        branch: {enum: [then, else], description: "Of a transaction with conditions: where that operation is."}
        restored: {$ref: "#/components/schemas/Restored", description: "With incomplete: what was and was not done."}
        ahead: {type: integer, description: "With busy: the contenders before this one."}
        inLine: {type: boolean, description: "With busy: whether the session has kept its place."}
        warning: {type: string, description: "With busy: the contender ahead has another kind of name."}
