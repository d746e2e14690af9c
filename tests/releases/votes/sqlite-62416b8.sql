PRAGMA application_id = 1330860114;
PRAGMA user_version = 7;
CREATE TABLE runs (
  key INTEGER PRIMARY KEY,
  id TEXT NOT NULL UNIQUE CHECK (length(id) BETWEEN 1 AND 128),
  workflow TEXT NOT NULL CHECK (length(workflow) BETWEEN 1 AND 128),
  version TEXT,
  status TEXT NOT NULL
    CHECK (status = 'pending' OR status = 'in-progress' OR status = 'awaiting' OR status = 'completed'
      OR status = 'failed' OR status = 'cancelled'),
  attempt INTEGER NOT NULL CHECK (attempt >= 0),
  epoch INTEGER NOT NULL CHECK (epoch >= 0),
  owner INTEGER REFERENCES workers (key),
  event INTEGER NOT NULL CHECK (event >= 1),
  executing INTEGER NOT NULL CHECK (executing BETWEEN 0 AND 1),
  wake INTEGER NOT NULL CHECK (wake >= 0),
  -- derived
  ready_at INTEGER CHECK (ready_at IS NULL OR (owner IS NULL AND ended_at IS NULL)),
  due_at INTEGER CHECK (due_at IS NULL OR ended_at IS NULL),
  -- timers and clocks
  wake_at INTEGER,
  retry_at INTEGER,
  active_us INTEGER NOT NULL,
  active_since INTEGER,
  attempt_at INTEGER,
  timed_out INTEGER NOT NULL CHECK (timed_out BETWEEN 0 AND 1),
  -- pause
  pause_at INTEGER,
  pause_settled_at INTEGER CHECK (pause_settled_at IS NULL OR pause_at IS NOT NULL),
  pause_by TEXT,
  pause_reason TEXT,
  paused_us INTEGER NOT NULL CHECK (paused_us >= 0),
  -- cancel
  cancel TEXT NOT NULL CHECK (cancel = 'none' OR cancel = 'asked' OR cancel = 'cancelling'),
  cancel_at INTEGER,
  cancel_deadline INTEGER,
  cancel_by TEXT,
  cancel_reason TEXT,
  judged INTEGER NOT NULL CHECK (judged BETWEEN 0 AND 1),
  deaths INTEGER NOT NULL CHECK (deaths >= 0),
  -- family
  parent INTEGER,
  parent_id TEXT,
  position TEXT,
  depth INTEGER NOT NULL,
  children_moving INTEGER NOT NULL CHECK (children_moving >= 0),
  children_waiting INTEGER NOT NULL CHECK (children_waiting >= 0),
  open_requests INTEGER NOT NULL CHECK (open_requests >= 0),
  -- what it was started with
  policy TEXT NOT NULL,
  labels TEXT NOT NULL,
  idempotency_key TEXT,
  input_digest TEXT NOT NULL,
  origin TEXT,
  seed TEXT NOT NULL,
  -- what it tells
  progress_current INTEGER NOT NULL,
  progress_total INTEGER NOT NULL,
  progress_message TEXT,
  error TEXT,
  created_at INTEGER NOT NULL,
  started_at INTEGER,
  updated_at INTEGER NOT NULL,
  ended_at INTEGER,
  successor TEXT,
  line TEXT,
  placed_at INTEGER,
  head_start INTEGER NOT NULL DEFAULT 0,
  chapter INTEGER NOT NULL DEFAULT 1,
  CHECK ((ended_at IS NOT NULL) = (status = 'completed' OR status = 'failed' OR status = 'cancelled')),
  CHECK (ended_at IS NULL OR (owner IS NULL AND executing = 0 AND open_requests = 0)),
  CHECK (executing = 0 OR owner IS NOT NULL)
) STRICT;
INSERT INTO runs VALUES (1,'1margcnckhbr8pa61szt','release-votes',NULL,'awaiting',1,1,NULL,11,0,0,NULL,NULL,NULL,NULL,9055,NULL,1798266312084092,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,1,'{"starters":["root"]}','{"case":"address-used"}',NULL,'named:3ca98cd92e21a42467d766f6241a5e26695714b587d5f0e2b38d3c7f3b695715',NULL,'1margcnckhbr8pa61szt',0,0,NULL,NULL,1798266312084092,1798266312084092,1798266312469779,NULL,NULL,NULL,NULL,0,1);
INSERT INTO runs VALUES (2,'1margcndt5g0nmmg1wdm','release-votes',NULL,'in-progress',1,1,NULL,7,0,7,1798266312491641,NULL,NULL,NULL,1392,NULL,1798266312122633,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"case":"address-unseen"}',NULL,'named:d359816c044d0810f0bd1cad0059b5e949b9fe0c1682d7bd6cdccd5aec88bd04',NULL,'1margcndt5g0nmmg1wdm',0,0,NULL,NULL,1798266312122633,1798266312122633,1798266312491641,NULL,NULL,NULL,NULL,0,1);
INSERT INTO runs VALUES (3,'1margcne6pqn9whf80sa','release-votes',NULL,'failed',1,1,NULL,9,0,0,NULL,NULL,NULL,NULL,10153,NULL,1798266312134883,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"case":"address-failed"}',NULL,'named:8a8431d796551ce6bd706c6826721fc4734dd2842fb1f2717752e5d28d33bba1',NULL,'1margcne6pqn9whf80sa',0,0,NULL,'{"type":"StepFailedError","message":"step ''pay'' failed: TerminalError: the bank is closed (run 1margcne6pqn9whf80sa)","code":"step-failed","details":{"position":"2","terminal":true}}',1798266312134883,1798266312134883,1798266312157499,1798266312157499,NULL,NULL,NULL,0,1);
INSERT INTO runs VALUES (4,'1margcnf53jfffwafy2r','release-votes',NULL,'awaiting',1,1,NULL,6,0,0,NULL,NULL,NULL,NULL,1439,NULL,1798266312165201,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,1,'{"starters":["root"]}','{"case":"address-open"}',NULL,'named:33f12fcdbd9628f65cff0886115ade4aa5f43a1e618275bccb7723bd1ae70503',NULL,'1margcnf53jfffwafy2r',0,0,NULL,NULL,1798266312165201,1798266312165201,1798266312469779,NULL,NULL,NULL,NULL,0,1);
INSERT INTO runs VALUES (5,'1margcnfp4w3wwvpzvya','release-votes',NULL,'awaiting',1,1,NULL,11,0,0,NULL,NULL,NULL,NULL,4910,NULL,1798266312182337,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,1,'{"starters":["root"]}','{"case":"invisible-used"}',NULL,'named:bee71b952b9b6ceea62c251a891b9b06b4e4508a0e9c1635d3e7682a9e977af3',NULL,'1margcnfp4w3wwvpzvya',0,0,NULL,NULL,1798266312182337,1798266312182337,1798266312469779,NULL,NULL,NULL,NULL,0,1);
INSERT INTO runs VALUES (6,'1margcngtdh2x75fxfv7','release-votes',NULL,'in-progress',1,1,NULL,7,0,7,1798266312493976,NULL,NULL,NULL,1310,NULL,1798266312218549,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"case":"invisible-unseen"}',NULL,'named:08598e31bc9e68cfc67bab68b753b8f477f528b309f739541e68aaa2843eb020',NULL,'1margcngtdh2x75fxfv7',0,0,NULL,NULL,1798266312218549,1798266312218549,1798266312493976,NULL,NULL,NULL,NULL,0,1);
INSERT INTO runs VALUES (7,'1margcnh6jrtfvgc3325','release-votes',NULL,'failed',1,1,NULL,9,0,0,NULL,NULL,NULL,NULL,8444,NULL,1798266312230647,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"case":"invisible-failed"}',NULL,'named:deede2117195b4787e59563977885575d065199a5c9ce428ce6420d75df00e1a',NULL,'1margcnh6jrtfvgc3325',0,0,NULL,'{"type":"StepFailedError","message":"step ''pay'' failed: TerminalError: the bank is closed (run 1margcnh6jrtfvgc3325)","code":"step-failed","details":{"position":"2","terminal":true}}',1798266312230647,1798266312230647,1798266312254698,1798266312254698,NULL,NULL,NULL,0,1);
INSERT INTO runs VALUES (8,'1margcnj8a8z3mhc54zv','release-votes',NULL,'awaiting',1,1,NULL,6,0,0,NULL,NULL,NULL,NULL,6035,NULL,1798266312264231,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,1,'{"starters":["root"]}','{"case":"invisible-open"}',NULL,'named:afc05049d4ce507e76d2842ddd5d813ebcf857b2abbd48f60aa8cffd33acac3c',NULL,'1margcnj8a8z3mhc54zv',0,0,NULL,NULL,1798266312264231,1798266312264231,1798266312469779,NULL,NULL,NULL,NULL,0,1);
INSERT INTO runs VALUES (9,'1margcnjvyn9h2krvdt2','release-votes',NULL,'awaiting',1,1,NULL,11,0,0,NULL,NULL,NULL,NULL,4793,NULL,1798266312283786,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,1,'{"starters":["root"]}','{"case":"editor-used"}',NULL,'named:717365b4c13fd7230b132864e5dd1cdb902442ae8645df70d87c8eb903d8da63',NULL,'1margcnjvyn9h2krvdt2',0,0,NULL,NULL,1798266312283786,1798266312283786,1798266312469779,NULL,NULL,NULL,NULL,0,1);
INSERT INTO runs VALUES (10,'1margcnkqed932s1645h','release-votes',NULL,'in-progress',1,1,NULL,7,0,7,1798266312495121,NULL,NULL,NULL,3250,NULL,1798266312311150,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"case":"editor-unseen"}',NULL,'named:1bbe3fe2b11d2d54f32d3cee5cbc86d468e9fc4779b3cd6da28083f3bc41c1dd',NULL,'1margcnkqed932s1645h',0,0,NULL,NULL,1798266312311150,1798266312311150,1798266312495121,NULL,NULL,NULL,NULL,0,1);
INSERT INTO runs VALUES (11,'1margcnm50njhfnen7s7','release-votes',NULL,'failed',1,1,NULL,9,0,0,NULL,NULL,NULL,NULL,14214,NULL,1798266312325612,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"case":"editor-failed"}',NULL,'named:1a2b6a855942d4a6fcda973deaa3bb7f8bf582978ccc2694200e9159ffcee03a',NULL,'1margcnm50njhfnen7s7',0,0,NULL,'{"type":"StepFailedError","message":"step ''pay'' failed: TerminalError: the bank is closed (run 1margcnm50njhfnen7s7)","code":"step-failed","details":{"position":"2","terminal":true}}',1798266312325612,1798266312325612,1798266312350986,1798266312350986,NULL,NULL,NULL,0,1);
INSERT INTO runs VALUES (12,'1margcnn7eazswrtfvp0','release-votes',NULL,'awaiting',1,1,NULL,5,0,0,NULL,NULL,NULL,NULL,2178,NULL,1798266312359671,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,1,'{"starters":["root"]}','{"case":"editor-open"}',NULL,'named:3168e445ec89069c50577a040722db22f4fc6858305d797a72ad65a58dc8980d',NULL,'1margcnn7eazswrtfvp0',0,0,NULL,NULL,1798266312359671,1798266312359671,1798266312469779,NULL,NULL,NULL,NULL,0,1);
INSERT INTO runs VALUES (13,'1margcnnmf50m6fv8zeb','release-votes',NULL,'awaiting',1,1,NULL,10,0,0,NULL,NULL,NULL,NULL,10111,NULL,1798266312372804,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,1,'{"starters":["root"]}','{"case":"excluded-used"}',NULL,'named:15ad27f95e6bc3a0f6e4fda7eac7e989db5858b3dab3a150f234579c7aeec89c',NULL,'1margcnnmf50m6fv8zeb',0,0,NULL,NULL,1798266312372804,1798266312372804,1798266312469779,NULL,NULL,NULL,NULL,0,1);
INSERT INTO runs VALUES (14,'1margcnpm3eq68an9jds','release-votes',NULL,'in-progress',1,1,NULL,6,0,6,1798266312496332,NULL,NULL,NULL,1474,NULL,1798266312404991,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"case":"excluded-unseen"}',NULL,'named:e9ff37b0da95881117be7ca8c07198f072a3acaee43038e0fdf7839797b910c6',NULL,'1margcnpm3eq68an9jds',0,0,NULL,NULL,1798266312404991,1798266312404991,1798266312496332,NULL,NULL,NULL,NULL,0,1);
INSERT INTO runs VALUES (15,'1margcnq1n26vk7mntht','release-votes',NULL,'failed',1,1,NULL,8,0,0,NULL,NULL,NULL,NULL,11806,NULL,1798266312418056,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"case":"excluded-failed"}',NULL,'named:cbbecea7ddebc42be6636203ec0395ff2846b0a469c4730e14fa84dd5f7e6c2d',NULL,'1margcnq1n26vk7mntht',0,0,NULL,'{"type":"StepFailedError","message":"step ''pay'' failed: TerminalError: the bank is closed (run 1margcnq1n26vk7mntht)","code":"step-failed","details":{"position":"2","terminal":true}}',1798266312418056,1798266312418056,1798266312441551,1798266312441551,NULL,NULL,NULL,0,1);
INSERT INTO runs VALUES (16,'1margcnr2agpdzd6jnqb','release-votes',NULL,'awaiting',1,1,NULL,5,0,0,NULL,NULL,NULL,NULL,3545,NULL,1798266312450786,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,1,'{"starters":["root"]}','{"case":"excluded-open"}',NULL,'named:f46a9de0f576244a3b88ae62f50f04c41f55888bfad1262f98fdc61c1adf90d8',NULL,'1margcnr2agpdzd6jnqb',0,0,NULL,NULL,1798266312450786,1798266312450786,1798266312469779,NULL,NULL,NULL,NULL,0,1);
CREATE TABLE labels (
  name TEXT NOT NULL,
  value TEXT NOT NULL,
  run INTEGER NOT NULL,
  PRIMARY KEY (name, value, run)
) STRICT, WITHOUT ROWID;
INSERT INTO labels VALUES ('case','address-failed',3);
INSERT INTO labels VALUES ('case','address-open',4);
INSERT INTO labels VALUES ('case','address-unseen',2);
INSERT INTO labels VALUES ('case','address-used',1);
INSERT INTO labels VALUES ('case','editor-failed',11);
INSERT INTO labels VALUES ('case','editor-open',12);
INSERT INTO labels VALUES ('case','editor-unseen',10);
INSERT INTO labels VALUES ('case','editor-used',9);
INSERT INTO labels VALUES ('case','excluded-failed',15);
INSERT INTO labels VALUES ('case','excluded-open',16);
INSERT INTO labels VALUES ('case','excluded-unseen',14);
INSERT INTO labels VALUES ('case','excluded-used',13);
INSERT INTO labels VALUES ('case','invisible-failed',7);
INSERT INTO labels VALUES ('case','invisible-open',8);
INSERT INTO labels VALUES ('case','invisible-unseen',6);
INSERT INTO labels VALUES ('case','invisible-used',5);
CREATE TABLE journal (
  id INTEGER PRIMARY KEY,
  run INTEGER NOT NULL,
  number INTEGER NOT NULL,
  at INTEGER NOT NULL,
  type TEXT NOT NULL,
  status TEXT,
  position TEXT,
  name TEXT,
  digest TEXT,
  started_at INTEGER,
  value TEXT,
  checksum INTEGER NOT NULL,
  title TEXT
) STRICT;
INSERT INTO journal VALUES (1,1,1,1798266312084092,'run.started','pending',NULL,'release-votes',NULL,NULL,'{"name":"address-used"}',3417432063,NULL);
INSERT INTO journal VALUES (2,1,2,1798266312084092,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1,"code":"d03ac1b4d82c"}',1979211926,NULL);
INSERT INTO journal VALUES (3,1,3,1798266312087038,'request.opened',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.7cae52e90728b8ce',NULL,'{"requestId":"1margcnckhbr8pa61szt-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',1918679050,NULL);
INSERT INTO journal VALUES (4,1,4,1798266312087038,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,2177606035,NULL);
INSERT INTO journal VALUES (5,1,5,1798266312101633,'request.voted',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcnckhbr8pa61szt-3","by":"ann","vote":"approved","reason":null}',764247846,NULL);
INSERT INTO journal VALUES (6,1,6,1798266312105414,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcnckhbr8pa61szt-3","by":"ann@example.org","vote":"approved","reason":null,"outcome":"approved"}',693914874,NULL);
INSERT INTO journal VALUES (7,1,7,1798266312111523,'request.completed',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.7cae52e90728b8ce',NULL,'{"approved":true,"reason":null,"approvedBy":"ann@example.org","timestamp":"2026-12-26T06:25:12.105Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.101Z"},{"by":"ann@example.org","approved":true,"reason":null,"at":"2026-12-26T06:25:12.105Z"}],"runId":"1margcnckhbr8pa61szt"}',1448541122,NULL);
INSERT INTO journal VALUES (8,1,8,1798266312111523,'step.completed',NULL,'2','pay','2884f12c5a4937db',1798266312111021,'null',2147583364,NULL);
INSERT INTO journal VALUES (9,1,9,1798266312111523,'request.opened',NULL,'3','approval','ae90b9d33c028adc771ae00000283dcea2aff1f4dbd86f372.7e515c474da51c75',NULL,'{"requestId":"1margcnckhbr8pa61szt-9","kind":"approval","prompt":"Go on?","digest":"9515b311994167f7aaa90d7d74938f8c5d3a4ae11d7207999bf35979b04958ff","expiresAt":null,"gate":false}',1100988413,NULL);
INSERT INTO journal VALUES (10,1,10,1798266312111523,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,3054183210,NULL);
INSERT INTO journal VALUES (11,2,1,1798266312122633,'run.started','pending',NULL,'release-votes',NULL,NULL,'{"name":"address-unseen"}',692901180,NULL);
INSERT INTO journal VALUES (12,2,2,1798266312122633,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1,"code":"d03ac1b4d82c"}',1580132711,NULL);
INSERT INTO journal VALUES (13,2,3,1798266312124025,'request.opened',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.7cae52e90728b8ce',NULL,'{"requestId":"1margcndt5g0nmmg1wdm-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',3361849460,NULL);
INSERT INTO journal VALUES (14,2,4,1798266312124025,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,4130219597,NULL);
INSERT INTO journal VALUES (15,3,1,1798266312134883,'run.started','pending',NULL,'release-votes',NULL,NULL,'{"name":"address-failed"}',2037231285,NULL);
INSERT INTO journal VALUES (16,3,2,1798266312134883,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1,"code":"d03ac1b4d82c"}',4243418663,NULL);
INSERT INTO journal VALUES (17,3,3,1798266312138391,'request.opened',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.7cae52e90728b8ce',NULL,'{"requestId":"1margcne6pqn9whf80sa-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',619800214,NULL);
INSERT INTO journal VALUES (18,3,4,1798266312138391,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,1406357144,NULL);
INSERT INTO journal VALUES (19,3,5,1798266312149592,'request.voted',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcne6pqn9whf80sa-3","by":"ann","vote":"approved","reason":null}',651559145,NULL);
INSERT INTO journal VALUES (20,3,6,1798266312150854,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcne6pqn9whf80sa-3","by":"ann@example.org","vote":"approved","reason":null,"outcome":"approved"}',3257713958,NULL);
INSERT INTO journal VALUES (21,3,7,1798266312153016,'request.completed',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.7cae52e90728b8ce',NULL,'{"approved":true,"reason":null,"approvedBy":"ann@example.org","timestamp":"2026-12-26T06:25:12.150Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.149Z"},{"by":"ann@example.org","approved":true,"reason":null,"at":"2026-12-26T06:25:12.150Z"}],"runId":"1margcne6pqn9whf80sa"}',731436685,NULL);
INSERT INTO journal VALUES (22,3,8,1798266312153016,'step.failed',NULL,'2','pay','33d04bd775e7b6c6',1798266312151950,'{"type":"TerminalError","message":"the bank is closed","code":"terminal","attempts":1,"terminal":true,"arguments":{"state":"failed"},"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 25, in pay\n    raise TerminalError(\"the bank is closed\")\nosprotocol.errors.TerminalError: the bank is closed"}',1959216336,NULL);
INSERT INTO journal VALUES (23,3,9,1798266312157499,'run.failed','failed',NULL,NULL,NULL,NULL,'{"type":"StepFailedError","message":"step ''pay'' failed: TerminalError: the bank is closed (run 1margcne6pqn9whf80sa)","code":"step-failed","details":{"position":"2","terminal":true},"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 25, in pay\n    raise TerminalError(\"the bank is closed\")\nosprotocol.errors.TerminalError: the bank is closed\n\nThe above exception was the direct cause of the following exception:\n\nTraceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 33, in voted\n    await ctx.step(pay, state)\nosprotocol.errors.StepFailedError: step ''pay'' failed: TerminalError: the bank is closed (run 1margcne6pqn9whf80sa)"}',1164214014,NULL);
INSERT INTO journal VALUES (24,4,1,1798266312165201,'run.started','pending',NULL,'release-votes',NULL,NULL,'{"name":"address-open"}',50998976,NULL);
INSERT INTO journal VALUES (25,4,2,1798266312165201,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1,"code":"d03ac1b4d82c"}',2839338219,NULL);
INSERT INTO journal VALUES (26,4,3,1798266312166640,'request.opened',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.7cae52e90728b8ce',NULL,'{"requestId":"1margcnf53jfffwafy2r-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',1049104767,NULL);
INSERT INTO journal VALUES (27,4,4,1798266312166640,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,1426729089,NULL);
INSERT INTO journal VALUES (28,4,5,1798266312177948,'request.voted',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcnf53jfffwafy2r-3","by":"ann","vote":"approved","reason":null}',3519328365,NULL);
INSERT INTO journal VALUES (29,5,1,1798266312182337,'run.started','pending',NULL,'release-votes',NULL,NULL,'{"name":"invisible-used"}',1391448197,NULL);
INSERT INTO journal VALUES (30,5,2,1798266312182337,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1,"code":"d03ac1b4d82c"}',2865312755,NULL);
INSERT INTO journal VALUES (31,5,3,1798266312184093,'request.opened',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.0a7d0c82f4065653',NULL,'{"requestId":"1margcnfp4w3wwvpzvya-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',3112603754,NULL);
INSERT INTO journal VALUES (32,5,4,1798266312184093,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,1132352668,NULL);
INSERT INTO journal VALUES (33,5,5,1798266312198566,'request.voted',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcnfp4w3wwvpzvya-3","by":"ann","vote":"approved","reason":null}',1995294773,NULL);
INSERT INTO journal VALUES (34,5,6,1798266312200005,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcnfp4w3wwvpzvya-3","by":"ann​","vote":"approved","reason":null,"outcome":"approved"}',2555628337,NULL);
INSERT INTO journal VALUES (35,5,7,1798266312203159,'request.completed',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.0a7d0c82f4065653',NULL,'{"approved":true,"reason":null,"approvedBy":"ann​","timestamp":"2026-12-26T06:25:12.200Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.198Z"},{"by":"ann​","approved":true,"reason":null,"at":"2026-12-26T06:25:12.200Z"}],"runId":"1margcnfp4w3wwvpzvya"}',1386078361,NULL);
INSERT INTO journal VALUES (36,5,8,1798266312203159,'step.completed',NULL,'2','pay','2884f12c5a4937db',1798266312202783,'null',2959337262,NULL);
INSERT INTO journal VALUES (37,5,9,1798266312203159,'request.opened',NULL,'3','approval','ae90b9d33c028adc771ae00000283dcea2aff1f4dbd86f372.7e515c474da51c75',NULL,'{"requestId":"1margcnfp4w3wwvpzvya-9","kind":"approval","prompt":"Go on?","digest":"9515b311994167f7aaa90d7d74938f8c5d3a4ae11d7207999bf35979b04958ff","expiresAt":null,"gate":false}',806215633,NULL);
INSERT INTO journal VALUES (38,5,10,1798266312203159,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,3716485376,NULL);
INSERT INTO journal VALUES (39,6,1,1798266312218549,'run.started','pending',NULL,'release-votes',NULL,NULL,'{"name":"invisible-unseen"}',911599643,NULL);
INSERT INTO journal VALUES (40,6,2,1798266312218549,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1,"code":"d03ac1b4d82c"}',450624458,NULL);
INSERT INTO journal VALUES (41,6,3,1798266312219859,'request.opened',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.0a7d0c82f4065653',NULL,'{"requestId":"1margcngtdh2x75fxfv7-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',2858902793,NULL);
INSERT INTO journal VALUES (42,6,4,1798266312219859,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,1663902577,NULL);
INSERT INTO journal VALUES (43,7,1,1798266312230647,'run.started','pending',NULL,'release-votes',NULL,NULL,'{"name":"invisible-failed"}',543889959,NULL);
INSERT INTO journal VALUES (44,7,2,1798266312230647,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1,"code":"d03ac1b4d82c"}',4276468573,NULL);
INSERT INTO journal VALUES (45,7,3,1798266312235087,'request.opened',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.0a7d0c82f4065653',NULL,'{"requestId":"1margcnh6jrtfvgc3325-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',3181901011,NULL);
INSERT INTO journal VALUES (46,7,4,1798266312235087,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,863125198,NULL);
INSERT INTO journal VALUES (47,7,5,1798266312246872,'request.voted',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcnh6jrtfvgc3325-3","by":"ann","vote":"approved","reason":null}',1683644211,NULL);
INSERT INTO journal VALUES (48,7,6,1798266312250694,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcnh6jrtfvgc3325-3","by":"ann​","vote":"approved","reason":null,"outcome":"approved"}',1720355888,NULL);
INSERT INTO journal VALUES (49,7,7,1798266312253362,'request.completed',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.0a7d0c82f4065653',NULL,'{"approved":true,"reason":null,"approvedBy":"ann​","timestamp":"2026-12-26T06:25:12.250Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.246Z"},{"by":"ann​","approved":true,"reason":null,"at":"2026-12-26T06:25:12.250Z"}],"runId":"1margcnh6jrtfvgc3325"}',495385871,NULL);
INSERT INTO journal VALUES (50,7,8,1798266312253362,'step.failed',NULL,'2','pay','33d04bd775e7b6c6',1798266312252595,'{"type":"TerminalError","message":"the bank is closed","code":"terminal","attempts":1,"terminal":true,"arguments":{"state":"failed"},"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 25, in pay\n    raise TerminalError(\"the bank is closed\")\nosprotocol.errors.TerminalError: the bank is closed"}',915912189,NULL);
INSERT INTO journal VALUES (51,7,9,1798266312254698,'run.failed','failed',NULL,NULL,NULL,NULL,'{"type":"StepFailedError","message":"step ''pay'' failed: TerminalError: the bank is closed (run 1margcnh6jrtfvgc3325)","code":"step-failed","details":{"position":"2","terminal":true},"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 25, in pay\n    raise TerminalError(\"the bank is closed\")\nosprotocol.errors.TerminalError: the bank is closed\n\nThe above exception was the direct cause of the following exception:\n\nTraceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 33, in voted\n    await ctx.step(pay, state)\nosprotocol.errors.StepFailedError: step ''pay'' failed: TerminalError: the bank is closed (run 1margcnh6jrtfvgc3325)"}',757217776,NULL);
INSERT INTO journal VALUES (52,8,1,1798266312264231,'run.started','pending',NULL,'release-votes',NULL,NULL,'{"name":"invisible-open"}',3434675269,NULL);
INSERT INTO journal VALUES (53,8,2,1798266312264231,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1,"code":"d03ac1b4d82c"}',1762076153,NULL);
INSERT INTO journal VALUES (54,8,3,1798266312270266,'request.opened',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.0a7d0c82f4065653',NULL,'{"requestId":"1margcnj8a8z3mhc54zv-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',1204453683,NULL);
INSERT INTO journal VALUES (55,8,4,1798266312270266,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,3027098498,NULL);
INSERT INTO journal VALUES (56,8,5,1798266312280951,'request.voted',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcnj8a8z3mhc54zv-3","by":"ann","vote":"approved","reason":null}',2883872091,NULL);
INSERT INTO journal VALUES (57,9,1,1798266312283786,'run.started','pending',NULL,'release-votes',NULL,NULL,'{"name":"editor-used"}',1244208379,NULL);
INSERT INTO journal VALUES (58,9,2,1798266312283786,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1,"code":"d03ac1b4d82c"}',2634007104,NULL);
INSERT INTO journal VALUES (59,9,3,1798266312285785,'request.opened',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.6cba1e1d9c9ebab4',NULL,'{"requestId":"1margcnjvyn9h2krvdt2-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',3529429226,NULL);
INSERT INTO journal VALUES (60,9,4,1798266312285785,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,643348099,NULL);
INSERT INTO journal VALUES (61,9,5,1798266312296862,'request.changed',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcnjvyn9h2krvdt2-3","by":"ann","revision":2,"digest":"5e48498eec53a39c858cb9e9076e885719a0194d4bcdd1a678cf4b2d63376482","payload":95000}',116335378,NULL);
INSERT INTO journal VALUES (62,9,6,1798266312296862,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcnjvyn9h2krvdt2-3","by":"ann","vote":"approved","reason":null,"outcome":"approved"}',1871516104,NULL);
INSERT INTO journal VALUES (63,9,7,1798266312299656,'request.completed',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.6cba1e1d9c9ebab4',NULL,'{"approved":true,"reason":null,"approvedBy":"ann","timestamp":"2026-12-26T06:25:12.296Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.296Z","changed":true}],"runId":"1margcnjvyn9h2krvdt2","value":95000}',15998736,NULL);
INSERT INTO journal VALUES (64,9,8,1798266312299656,'step.completed',NULL,'2','pay','2884f12c5a4937db',1798266312299177,'null',3585022609,NULL);
INSERT INTO journal VALUES (65,9,9,1798266312299656,'request.opened',NULL,'3','approval','ae90b9d33c028adc771ae00000283dcea2aff1f4dbd86f372.7e515c474da51c75',NULL,'{"requestId":"1margcnjvyn9h2krvdt2-9","kind":"approval","prompt":"Go on?","digest":"9515b311994167f7aaa90d7d74938f8c5d3a4ae11d7207999bf35979b04958ff","expiresAt":null,"gate":false}',2673904995,NULL);
INSERT INTO journal VALUES (66,9,10,1798266312299656,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,517876145,NULL);
INSERT INTO journal VALUES (67,10,1,1798266312311150,'run.started','pending',NULL,'release-votes',NULL,NULL,'{"name":"editor-unseen"}',3561481253,NULL);
INSERT INTO journal VALUES (68,10,2,1798266312311150,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1,"code":"d03ac1b4d82c"}',4206329387,NULL);
INSERT INTO journal VALUES (69,10,3,1798266312314400,'request.opened',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.6cba1e1d9c9ebab4',NULL,'{"requestId":"1margcnkqed932s1645h-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',1400422457,NULL);
INSERT INTO journal VALUES (70,10,4,1798266312314400,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,1970638954,NULL);
INSERT INTO journal VALUES (71,11,1,1798266312325612,'run.started','pending',NULL,'release-votes',NULL,NULL,'{"name":"editor-failed"}',497344858,NULL);
INSERT INTO journal VALUES (72,11,2,1798266312325612,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1,"code":"d03ac1b4d82c"}',2192147524,NULL);
INSERT INTO journal VALUES (73,11,3,1798266312334601,'request.opened',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.6cba1e1d9c9ebab4',NULL,'{"requestId":"1margcnm50njhfnen7s7-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',846129816,NULL);
INSERT INTO journal VALUES (74,11,4,1798266312334601,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,1170945387,NULL);
INSERT INTO journal VALUES (75,11,5,1798266312345761,'request.changed',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcnm50njhfnen7s7-3","by":"ann","revision":2,"digest":"5e48498eec53a39c858cb9e9076e885719a0194d4bcdd1a678cf4b2d63376482","payload":95000}',2842093851,NULL);
INSERT INTO journal VALUES (76,11,6,1798266312345761,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcnm50njhfnen7s7-3","by":"ann","vote":"approved","reason":null,"outcome":"approved"}',3836621349,NULL);
INSERT INTO journal VALUES (77,11,7,1798266312348718,'request.completed',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.6cba1e1d9c9ebab4',NULL,'{"approved":true,"reason":null,"approvedBy":"ann","timestamp":"2026-12-26T06:25:12.345Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.345Z","changed":true}],"runId":"1margcnm50njhfnen7s7","value":95000}',1077255296,NULL);
INSERT INTO journal VALUES (78,11,8,1798266312348718,'step.failed',NULL,'2','pay','33d04bd775e7b6c6',1798266312347842,'{"type":"TerminalError","message":"the bank is closed","code":"terminal","attempts":1,"terminal":true,"arguments":{"state":"failed"},"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 25, in pay\n    raise TerminalError(\"the bank is closed\")\nosprotocol.errors.TerminalError: the bank is closed"}',2537739163,NULL);
INSERT INTO journal VALUES (79,11,9,1798266312350986,'run.failed','failed',NULL,NULL,NULL,NULL,'{"type":"StepFailedError","message":"step ''pay'' failed: TerminalError: the bank is closed (run 1margcnm50njhfnen7s7)","code":"step-failed","details":{"position":"2","terminal":true},"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 25, in pay\n    raise TerminalError(\"the bank is closed\")\nosprotocol.errors.TerminalError: the bank is closed\n\nThe above exception was the direct cause of the following exception:\n\nTraceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 33, in voted\n    await ctx.step(pay, state)\nosprotocol.errors.StepFailedError: step ''pay'' failed: TerminalError: the bank is closed (run 1margcnm50njhfnen7s7)"}',66524524,NULL);
INSERT INTO journal VALUES (80,12,1,1798266312359671,'run.started','pending',NULL,'release-votes',NULL,NULL,'{"name":"editor-open"}',1155230786,NULL);
INSERT INTO journal VALUES (81,12,2,1798266312359671,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1,"code":"d03ac1b4d82c"}',2998124956,NULL);
INSERT INTO journal VALUES (82,12,3,1798266312361849,'request.opened',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.6cba1e1d9c9ebab4',NULL,'{"requestId":"1margcnn7eazswrtfvp0-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',474172565,NULL);
INSERT INTO journal VALUES (83,12,4,1798266312361849,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,3674469081,NULL);
INSERT INTO journal VALUES (84,13,1,1798266312372804,'run.started','pending',NULL,'release-votes',NULL,NULL,'{"name":"excluded-used"}',1878370561,NULL);
INSERT INTO journal VALUES (85,13,2,1798266312372804,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1,"code":"d03ac1b4d82c"}',3530223661,NULL);
INSERT INTO journal VALUES (86,13,3,1798266312377987,'request.opened',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.cc265cee0e930163',NULL,'{"requestId":"1margcnnmf50m6fv8zeb-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',1645283320,NULL);
INSERT INTO journal VALUES (87,13,4,1798266312377987,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,3654413160,NULL);
INSERT INTO journal VALUES (88,13,5,1798266312388923,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcnnmf50m6fv8zeb-3","by":"ann","vote":"approved","reason":null,"outcome":"approved"}',633074165,NULL);
INSERT INTO journal VALUES (89,13,6,1798266312393851,'request.completed',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.cc265cee0e930163',NULL,'{"approved":true,"reason":null,"approvedBy":"ann","timestamp":"2026-12-26T06:25:12.388Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.388Z"}],"runId":"1margcnnmf50m6fv8zeb"}',153688092,NULL);
INSERT INTO journal VALUES (90,13,7,1798266312393851,'step.completed',NULL,'2','pay','2884f12c5a4937db',1798266312391522,'null',2056053264,NULL);
INSERT INTO journal VALUES (91,13,8,1798266312393851,'request.opened',NULL,'3','approval','ae90b9d33c028adc771ae00000283dcea2aff1f4dbd86f372.7e515c474da51c75',NULL,'{"requestId":"1margcnnmf50m6fv8zeb-8","kind":"approval","prompt":"Go on?","digest":"9515b311994167f7aaa90d7d74938f8c5d3a4ae11d7207999bf35979b04958ff","expiresAt":null,"gate":false}',480138149,NULL);
INSERT INTO journal VALUES (92,13,9,1798266312393851,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,2284245364,NULL);
INSERT INTO journal VALUES (93,14,1,1798266312404991,'run.started','pending',NULL,'release-votes',NULL,NULL,'{"name":"excluded-unseen"}',1298335776,NULL);
INSERT INTO journal VALUES (94,14,2,1798266312404991,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1,"code":"d03ac1b4d82c"}',2667886431,NULL);
INSERT INTO journal VALUES (95,14,3,1798266312406465,'request.opened',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.cc265cee0e930163',NULL,'{"requestId":"1margcnpm3eq68an9jds-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',1550752617,NULL);
INSERT INTO journal VALUES (96,14,4,1798266312406465,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,902754981,NULL);
INSERT INTO journal VALUES (97,15,1,1798266312418056,'run.started','pending',NULL,'release-votes',NULL,NULL,'{"name":"excluded-failed"}',2604049602,NULL);
INSERT INTO journal VALUES (98,15,2,1798266312418056,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1,"code":"d03ac1b4d82c"}',924588816,NULL);
INSERT INTO journal VALUES (99,15,3,1798266312424976,'request.opened',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.cc265cee0e930163',NULL,'{"requestId":"1margcnq1n26vk7mntht-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',1891743929,NULL);
INSERT INTO journal VALUES (100,15,4,1798266312424976,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,2688679734,NULL);
INSERT INTO journal VALUES (101,15,5,1798266312436665,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcnq1n26vk7mntht-3","by":"ann","vote":"approved","reason":null,"outcome":"approved"}',2010999232,NULL);
INSERT INTO journal VALUES (102,15,6,1798266312439500,'request.completed',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.cc265cee0e930163',NULL,'{"approved":true,"reason":null,"approvedBy":"ann","timestamp":"2026-12-26T06:25:12.436Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.436Z"}],"runId":"1margcnq1n26vk7mntht"}',1496420952,NULL);
INSERT INTO journal VALUES (103,15,7,1798266312439500,'step.failed',NULL,'2','pay','33d04bd775e7b6c6',1798266312438728,'{"type":"TerminalError","message":"the bank is closed","code":"terminal","attempts":1,"terminal":true,"arguments":{"state":"failed"},"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 25, in pay\n    raise TerminalError(\"the bank is closed\")\nosprotocol.errors.TerminalError: the bank is closed"}',3697978490,NULL);
INSERT INTO journal VALUES (104,15,8,1798266312441551,'run.failed','failed',NULL,NULL,NULL,NULL,'{"type":"StepFailedError","message":"step ''pay'' failed: TerminalError: the bank is closed (run 1margcnq1n26vk7mntht)","code":"step-failed","details":{"position":"2","terminal":true},"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 25, in pay\n    raise TerminalError(\"the bank is closed\")\nosprotocol.errors.TerminalError: the bank is closed\n\nThe above exception was the direct cause of the following exception:\n\nTraceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 33, in voted\n    await ctx.step(pay, state)\nosprotocol.errors.StepFailedError: step ''pay'' failed: TerminalError: the bank is closed (run 1margcnq1n26vk7mntht)"}',404435138,NULL);
INSERT INTO journal VALUES (105,16,1,1798266312450786,'run.started','pending',NULL,'release-votes',NULL,NULL,'{"name":"excluded-open"}',1213672819,NULL);
INSERT INTO journal VALUES (106,16,2,1798266312450786,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1,"code":"d03ac1b4d82c"}',617753984,NULL);
INSERT INTO journal VALUES (107,16,3,1798266312454331,'request.opened',NULL,'1','approval','507b837f83cfbc37771ae00000283dce7ef836f4dbd160708.cc265cee0e930163',NULL,'{"requestId":"1margcnr2agpdzd6jnqb-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',738921759,NULL);
INSERT INTO journal VALUES (108,16,4,1798266312454331,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,1072631730,NULL);
INSERT INTO journal VALUES (109,1,11,1798266312469779,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',75911536,NULL);
INSERT INTO journal VALUES (110,2,5,1798266312469779,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',316629397,NULL);
INSERT INTO journal VALUES (111,4,6,1798266312469779,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',3522610604,NULL);
INSERT INTO journal VALUES (112,5,11,1798266312469779,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',1258371001,NULL);
INSERT INTO journal VALUES (113,6,5,1798266312469779,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',1246493238,NULL);
INSERT INTO journal VALUES (114,8,6,1798266312469779,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',944466249,NULL);
INSERT INTO journal VALUES (115,9,11,1798266312469779,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',2609421538,NULL);
INSERT INTO journal VALUES (116,10,5,1798266312469779,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',1350401977,NULL);
INSERT INTO journal VALUES (117,12,5,1798266312469779,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',2442113352,NULL);
INSERT INTO journal VALUES (118,13,10,1798266312469779,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',3069627755,NULL);
INSERT INTO journal VALUES (119,14,5,1798266312469779,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',149546010,NULL);
INSERT INTO journal VALUES (120,16,5,1798266312469779,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',3374000875,NULL);
INSERT INTO journal VALUES (121,2,6,1798266312489814,'request.voted',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcndt5g0nmmg1wdm-3","by":"ann","vote":"approved","reason":null}',2921538558,NULL);
INSERT INTO journal VALUES (122,2,7,1798266312491641,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcndt5g0nmmg1wdm-3","by":"ann@example.org","vote":"approved","reason":null,"outcome":"approved"}',3486610123,NULL);
INSERT INTO journal VALUES (123,6,6,1798266312493032,'request.voted',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcngtdh2x75fxfv7-3","by":"ann","vote":"approved","reason":null}',1153413325,NULL);
INSERT INTO journal VALUES (124,6,7,1798266312493976,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcngtdh2x75fxfv7-3","by":"ann​","vote":"approved","reason":null,"outcome":"approved"}',3509420493,NULL);
INSERT INTO journal VALUES (125,10,6,1798266312495121,'request.changed',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcnkqed932s1645h-3","by":"ann","revision":2,"digest":"5e48498eec53a39c858cb9e9076e885719a0194d4bcdd1a678cf4b2d63376482","payload":95000}',4031418245,NULL);
INSERT INTO journal VALUES (126,10,7,1798266312495121,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcnkqed932s1645h-3","by":"ann","vote":"approved","reason":null,"outcome":"approved"}',3196568834,NULL);
INSERT INTO journal VALUES (127,14,6,1798266312496332,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcnpm3eq68an9jds-3","by":"ann","vote":"approved","reason":null,"outcome":"approved"}',3145805774,NULL);
CREATE TABLE requests (
  key INTEGER PRIMARY KEY,
  id TEXT NOT NULL UNIQUE,
  run INTEGER NOT NULL,
  kind TEXT NOT NULL CHECK (kind = 'approval' OR kind = 'input' OR kind = 'attention' OR kind = 'message'),
  position TEXT,
  status TEXT NOT NULL
    CHECK (status = 'open' OR status = 'approved' OR status = 'rejected' OR status = 'expired' OR status = 'answered'
      OR status = 'cancelled'),
  prompt TEXT NOT NULL,
  payload TEXT,
  digest TEXT NOT NULL,
  revision INTEGER NOT NULL CHECK (revision >= 1),
  schema TEXT,
  approvers TEXT NOT NULL,
  required INTEGER NOT NULL CHECK (required >= 1),
  threshold INTEGER NOT NULL CHECK (threshold >= 1),
  auto_approve INTEGER NOT NULL CHECK (auto_approve BETWEEN 0 AND 1),
  on_reject TEXT NOT NULL CHECK (on_reject = 'return' OR on_reject = 'cancel' OR on_reject = 'continue'),
  opened_at INTEGER NOT NULL,
  expires_at INTEGER,
  closed_at INTEGER,
  responses TEXT NOT NULL,
  answer TEXT,
  message TEXT,
  topic TEXT,
  channels TEXT NOT NULL DEFAULT '[]',
  rules TEXT NOT NULL DEFAULT '{}',
  CHECK ((status = 'open') = (closed_at IS NULL)),
  CHECK ((kind = 'message') = (topic IS NOT NULL))
) STRICT;
INSERT INTO requests VALUES (1,'1margcnckhbr8pa61szt-3',1,'approval','1','approved','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'["ann","ann@example.org"]',2,1,0,'return',1798266312087038,NULL,1798266312105414,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.101Z"},{"by":"ann@example.org","approved":true,"reason":null,"at":"2026-12-26T06:25:12.105Z"}]',NULL,NULL,NULL,'[]','{"starters":["root"]}');
INSERT INTO requests VALUES (2,'1margcnckhbr8pa61szt-9',1,'approval','3','open','Go on?',NULL,'9515b311994167f7aaa90d7d74938f8c5d3a4ae11d7207999bf35979b04958ff',1,NULL,'[]',1,1,0,'return',1798266312111523,NULL,NULL,'[]',NULL,NULL,NULL,'[]','{"starters":["root"]}');
INSERT INTO requests VALUES (3,'1margcndt5g0nmmg1wdm-3',2,'approval','1','approved','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'["ann","ann@example.org"]',2,1,0,'return',1798266312124025,NULL,1798266312491641,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.489Z"},{"by":"ann@example.org","approved":true,"reason":null,"at":"2026-12-26T06:25:12.491Z"}]',NULL,NULL,NULL,'[]','{"starters":["root"]}');
INSERT INTO requests VALUES (4,'1margcne6pqn9whf80sa-3',3,'approval','1','approved','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'["ann","ann@example.org"]',2,1,0,'return',1798266312138391,NULL,1798266312150854,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.149Z"},{"by":"ann@example.org","approved":true,"reason":null,"at":"2026-12-26T06:25:12.150Z"}]',NULL,NULL,NULL,'[]','{"starters":["root"]}');
INSERT INTO requests VALUES (5,'1margcnf53jfffwafy2r-3',4,'approval','1','open','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'["ann","ann@example.org"]',2,1,0,'return',1798266312166640,NULL,NULL,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.177Z"}]',NULL,NULL,NULL,'[]','{"starters":["root"]}');
INSERT INTO requests VALUES (6,'1margcnfp4w3wwvpzvya-3',5,'approval','1','approved','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'["ann","ann​"]',2,1,0,'return',1798266312184093,NULL,1798266312200005,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.198Z"},{"by":"ann​","approved":true,"reason":null,"at":"2026-12-26T06:25:12.200Z"}]',NULL,NULL,NULL,'[]','{"starters":["root"]}');
INSERT INTO requests VALUES (7,'1margcnfp4w3wwvpzvya-9',5,'approval','3','open','Go on?',NULL,'9515b311994167f7aaa90d7d74938f8c5d3a4ae11d7207999bf35979b04958ff',1,NULL,'[]',1,1,0,'return',1798266312203159,NULL,NULL,'[]',NULL,NULL,NULL,'[]','{"starters":["root"]}');
INSERT INTO requests VALUES (8,'1margcngtdh2x75fxfv7-3',6,'approval','1','approved','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'["ann","ann​"]',2,1,0,'return',1798266312219859,NULL,1798266312493976,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.493Z"},{"by":"ann​","approved":true,"reason":null,"at":"2026-12-26T06:25:12.493Z"}]',NULL,NULL,NULL,'[]','{"starters":["root"]}');
INSERT INTO requests VALUES (9,'1margcnh6jrtfvgc3325-3',7,'approval','1','approved','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'["ann","ann​"]',2,1,0,'return',1798266312235087,NULL,1798266312250694,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.246Z"},{"by":"ann​","approved":true,"reason":null,"at":"2026-12-26T06:25:12.250Z"}]',NULL,NULL,NULL,'[]','{"starters":["root"]}');
INSERT INTO requests VALUES (10,'1margcnj8a8z3mhc54zv-3',8,'approval','1','open','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'["ann","ann​"]',2,1,0,'return',1798266312270266,NULL,NULL,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.280Z"}]',NULL,NULL,NULL,'[]','{"starters":["root"]}');
INSERT INTO requests VALUES (11,'1margcnjvyn9h2krvdt2-3',9,'approval','1','approved','Pay?','500','5e48498eec53a39c858cb9e9076e885719a0194d4bcdd1a678cf4b2d63376482',2,'{"type":"integer"}','[]',1,1,0,'return',1798266312285785,NULL,1798266312296862,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.296Z","changed":true}]','95000',NULL,NULL,'[]','{"four_eyes":true,"starters":["root"]}');
INSERT INTO requests VALUES (12,'1margcnjvyn9h2krvdt2-9',9,'approval','3','open','Go on?',NULL,'9515b311994167f7aaa90d7d74938f8c5d3a4ae11d7207999bf35979b04958ff',1,NULL,'[]',1,1,0,'return',1798266312299656,NULL,NULL,'[]',NULL,NULL,NULL,'[]','{"starters":["root"]}');
INSERT INTO requests VALUES (13,'1margcnkqed932s1645h-3',10,'approval','1','approved','Pay?','500','5e48498eec53a39c858cb9e9076e885719a0194d4bcdd1a678cf4b2d63376482',2,'{"type":"integer"}','[]',1,1,0,'return',1798266312314400,NULL,1798266312495121,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.495Z","changed":true}]','95000',NULL,NULL,'[]','{"four_eyes":true,"starters":["root"]}');
INSERT INTO requests VALUES (14,'1margcnm50njhfnen7s7-3',11,'approval','1','approved','Pay?','500','5e48498eec53a39c858cb9e9076e885719a0194d4bcdd1a678cf4b2d63376482',2,'{"type":"integer"}','[]',1,1,0,'return',1798266312334601,NULL,1798266312345761,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.345Z","changed":true}]','95000',NULL,NULL,'[]','{"four_eyes":true,"starters":["root"]}');
INSERT INTO requests VALUES (15,'1margcnn7eazswrtfvp0-3',12,'approval','1','open','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,'{"type":"integer"}','[]',1,1,0,'return',1798266312361849,NULL,NULL,'[]',NULL,NULL,NULL,'[]','{"four_eyes":true,"starters":["root"]}');
INSERT INTO requests VALUES (16,'1margcnnmf50m6fv8zeb-3',13,'approval','1','approved','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'[]',1,1,0,'return',1798266312377987,NULL,1798266312388923,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.388Z"}]',NULL,NULL,NULL,'[]','{"not_by":["ann@example.org","annㅤ"],"starters":["root"]}');
INSERT INTO requests VALUES (17,'1margcnnmf50m6fv8zeb-8',13,'approval','3','open','Go on?',NULL,'9515b311994167f7aaa90d7d74938f8c5d3a4ae11d7207999bf35979b04958ff',1,NULL,'[]',1,1,0,'return',1798266312393851,NULL,NULL,'[]',NULL,NULL,NULL,'[]','{"starters":["root"]}');
INSERT INTO requests VALUES (18,'1margcnpm3eq68an9jds-3',14,'approval','1','approved','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'[]',1,1,0,'return',1798266312406465,NULL,1798266312496332,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.496Z"}]',NULL,NULL,NULL,'[]','{"not_by":["ann@example.org","annㅤ"],"starters":["root"]}');
INSERT INTO requests VALUES (19,'1margcnq1n26vk7mntht-3',15,'approval','1','approved','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'[]',1,1,0,'return',1798266312424976,NULL,1798266312436665,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:12.436Z"}]',NULL,NULL,NULL,'[]','{"not_by":["ann@example.org","annㅤ"],"starters":["root"]}');
INSERT INTO requests VALUES (20,'1margcnr2agpdzd6jnqb-3',16,'approval','1','open','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'[]',1,1,0,'return',1798266312454331,NULL,NULL,'[]',NULL,NULL,NULL,'[]','{"not_by":["ann@example.org","annㅤ"],"starters":["root"]}');
CREATE TABLE logs (
  id INTEGER PRIMARY KEY,
  run INTEGER NOT NULL,
  at INTEGER NOT NULL,
  level TEXT NOT NULL,
  message TEXT NOT NULL,
  attempt INTEGER NOT NULL,
  step TEXT,
  fields TEXT,
  position TEXT
) STRICT;
INSERT INTO logs VALUES (1,3,1798266312152605,'warning','step pay failed (try 1): TerminalError: the bank is closed',1,'pay','{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 25, in pay\n    raise TerminalError(\"the bank is closed\")\nosprotocol.errors.TerminalError: the bank is closed"}','2');
INSERT INTO logs VALUES (2,3,1798266312157086,'error','attempt 1 failed: StepFailedError: step ''pay'' failed: TerminalError: the bank is closed (run 1margcne6pqn9whf80sa)',1,NULL,'{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 33, in voted\n    await ctx.step(pay, state)\nosprotocol.errors.StepFailedError: step ''pay'' failed: TerminalError: the bank is closed (run 1margcne6pqn9whf80sa)"}',NULL);
INSERT INTO logs VALUES (3,7,1798266312253053,'warning','step pay failed (try 1): TerminalError: the bank is closed',1,'pay','{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 25, in pay\n    raise TerminalError(\"the bank is closed\")\nosprotocol.errors.TerminalError: the bank is closed"}','2');
INSERT INTO logs VALUES (4,7,1798266312254347,'error','attempt 1 failed: StepFailedError: step ''pay'' failed: TerminalError: the bank is closed (run 1margcnh6jrtfvgc3325)',1,NULL,'{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 33, in voted\n    await ctx.step(pay, state)\nosprotocol.errors.StepFailedError: step ''pay'' failed: TerminalError: the bank is closed (run 1margcnh6jrtfvgc3325)"}',NULL);
INSERT INTO logs VALUES (5,11,1798266312348341,'warning','step pay failed (try 1): TerminalError: the bank is closed',1,'pay','{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 25, in pay\n    raise TerminalError(\"the bank is closed\")\nosprotocol.errors.TerminalError: the bank is closed"}','2');
INSERT INTO logs VALUES (6,11,1798266312350458,'error','attempt 1 failed: StepFailedError: step ''pay'' failed: TerminalError: the bank is closed (run 1margcnm50njhfnen7s7)',1,NULL,'{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 33, in voted\n    await ctx.step(pay, state)\nosprotocol.errors.StepFailedError: step ''pay'' failed: TerminalError: the bank is closed (run 1margcnm50njhfnen7s7)"}',NULL);
INSERT INTO logs VALUES (7,15,1798266312439133,'warning','step pay failed (try 1): TerminalError: the bank is closed',1,'pay','{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 25, in pay\n    raise TerminalError(\"the bank is closed\")\nosprotocol.errors.TerminalError: the bank is closed"}','2');
INSERT INTO logs VALUES (8,15,1798266312441165,'error','attempt 1 failed: StepFailedError: step ''pay'' failed: TerminalError: the bank is closed (run 1margcnq1n26vk7mntht)',1,NULL,'{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-6gi4vfq5/program.py\", line 33, in voted\n    await ctx.step(pay, state)\nosprotocol.errors.StepFailedError: step ''pay'' failed: TerminalError: the bank is closed (run 1margcnq1n26vk7mntht)"}',NULL);
CREATE TABLE parts (
  run INTEGER NOT NULL,
  number INTEGER NOT NULL,
  position TEXT NOT NULL,
  name TEXT NOT NULL,
  attempt INTEGER NOT NULL,
  sent_before INTEGER NOT NULL,
  data TEXT,
  PRIMARY KEY (run, number)
) STRICT;
CREATE TABLE large_values (
  digest TEXT NOT NULL,
  part INTEGER NOT NULL CHECK (part >= 0),
  data BLOB NOT NULL,
  PRIMARY KEY (digest, part)
) STRICT;
CREATE TABLE large_uses (
  holder INTEGER NOT NULL,
  digest TEXT NOT NULL,
  PRIMARY KEY (holder, digest)
) STRICT, WITHOUT ROWID;
CREATE TABLE hooks (
  run INTEGER PRIMARY KEY,
  number INTEGER NOT NULL
) STRICT;
CREATE TABLE workers (
  key INTEGER PRIMARY KEY,
  id TEXT NOT NULL UNIQUE,
  name TEXT NOT NULL,
  status TEXT NOT NULL CHECK (status = 'alive' OR status = 'dead' OR status = 'evicted' OR status = 'stopped'),
  started_at INTEGER NOT NULL,
  seen_at INTEGER NOT NULL,
  workflows TEXT NOT NULL
) STRICT;
INSERT INTO workers VALUES (1,'1margcnch87jsbk4n27x','vm:27559','stopped',1798266312081366,1798266312081366,'{"release-votes":"d03ac1b4d82c"}');
CREATE TABLE ended_runs (
  workflow TEXT NOT NULL,
  status TEXT NOT NULL,
  continued INTEGER NOT NULL CHECK (continued BETWEEN 0 AND 1),
  runs INTEGER NOT NULL,
  PRIMARY KEY (workflow, status, continued)
) STRICT;
INSERT INTO ended_runs VALUES ('release-votes','failed',0,4);
CREATE TABLE messages (
  key INTEGER PRIMARY KEY,
  sent_as TEXT UNIQUE,
  topic TEXT NOT NULL,
  value TEXT NOT NULL,
  by TEXT NOT NULL,
  at INTEGER NOT NULL,
  event INTEGER NOT NULL
) STRICT;
CREATE TABLE taken (
  run INTEGER NOT NULL,
  message INTEGER NOT NULL,
  position TEXT,
  PRIMARY KEY (run, message)
) STRICT, WITHOUT ROWID;
CREATE TABLE schedules (
  name TEXT PRIMARY KEY CHECK (length(name) BETWEEN 1 AND 128),
  workflow TEXT NOT NULL,
  rule TEXT NOT NULL,
  zone TEXT NOT NULL,
  input TEXT NOT NULL,
  options TEXT NOT NULL,
  overlap TEXT NOT NULL CHECK (overlap = 'skip' OR overlap = 'allow' OR overlap = 'cancel'),
  since INTEGER NOT NULL,
  settled_at INTEGER NOT NULL,
  next_at INTEGER CHECK (next_at IS NULL OR paused_at IS NULL),
  run TEXT,
  skipped INTEGER NOT NULL,
  skipped_for TEXT,
  missed INTEGER NOT NULL,
  paused_at INTEGER,
  paused_by TEXT,
  created_at INTEGER NOT NULL,
  set_by TEXT
) STRICT;
CREATE TABLE receivers (
  name TEXT PRIMARY KEY CHECK (length(name) BETWEEN 1 AND 128),
  scheme TEXT NOT NULL,
  secret TEXT NOT NULL,
  key_path TEXT,
  workflow TEXT,
  created_at INTEGER NOT NULL
) STRICT;
CREATE TABLE users (
  key INTEGER PRIMARY KEY,
  name TEXT NOT NULL CHECK (length(name) BETWEEN 1 AND 128),
  identity TEXT NOT NULL UNIQUE,
  roles TEXT NOT NULL,
  password TEXT,
  created_at INTEGER NOT NULL,
  disabled_at INTEGER,
  groups TEXT NOT NULL DEFAULT '[]',
  deputy TEXT,
  away_until INTEGER,
  account TEXT,
  issuer TEXT,
  subject TEXT
) STRICT;
INSERT INTO users VALUES (1,'ann','ann','["approver"]',NULL,1798266310590698,NULL,'[]',NULL,NULL,'ann@example.org',NULL,NULL);
INSERT INTO users VALUES (2,'b￼ob','b￼ob','["approver"]',NULL,1798266311447496,NULL,'[]',NULL,NULL,NULL,NULL,NULL);
CREATE TABLE tokens (
  id TEXT PRIMARY KEY,
  person INTEGER NOT NULL REFERENCES users (key),
  label TEXT NOT NULL,
  hash TEXT NOT NULL,
  roles TEXT NOT NULL,
  workflows TEXT,
  created_at INTEGER NOT NULL,
  expires_at INTEGER,
  used_at INTEGER,
  revoked_at INTEGER
) STRICT;
CREATE TABLE sessions (
  hash TEXT PRIMARY KEY,
  person INTEGER NOT NULL REFERENCES users (key),
  created_at INTEGER NOT NULL,
  seen_at INTEGER NOT NULL,
  expires_at INTEGER NOT NULL
) STRICT;
CREATE TABLE links (
  hash TEXT PRIMARY KEY,
  person INTEGER NOT NULL REFERENCES users (key),
  expires_at INTEGER NOT NULL,
  used_at INTEGER,
  request TEXT NOT NULL DEFAULT ''
) STRICT;
CREATE TABLE replies (
  key TEXT PRIMARY KEY,
  digest TEXT NOT NULL,
  run TEXT,
  at INTEGER NOT NULL,
  status INTEGER,
  body TEXT
) STRICT;
CREATE TABLE audit (
  id INTEGER PRIMARY KEY,
  at INTEGER NOT NULL,
  by TEXT NOT NULL,
  via TEXT NOT NULL,
  action TEXT NOT NULL,
  run TEXT,
  request TEXT,
  detail TEXT NOT NULL,
  hash TEXT NOT NULL
) STRICT;
INSERT INTO audit VALUES (1,1798266310590698,'root','local','user.add',NULL,NULL,'{"user":"ann","roles":["approver"],"password":false,"account":"ann@example.org"}','4a0363067029b67ae54ff797324ea6e001358e1b34ebbc70bcae3e4c9e2de2f5');
INSERT INTO audit VALUES (2,1798266311447496,'root','local','user.add',NULL,NULL,'{"user":"b￼ob","roles":["approver"],"password":false}','f7ae02a3fb6bf282705d11a02ece1f52f0cb9ee5598b1f510e6f7249da43a3ad');
INSERT INTO audit VALUES (3,1798266312101633,'ann','local','request.vote','1margcnckhbr8pa61szt','1margcnckhbr8pa61szt-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"open"}','7e05dff10b0ef1570efbccfcc04eb4f9b8029668a2f216d8eae39bbccd7eabc9');
INSERT INTO audit VALUES (4,1798266312105414,'ann@example.org','local','request.vote','1margcnckhbr8pa61szt','1margcnckhbr8pa61szt-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"approved"}','6e6854f4e5e9082449a19c0959102447e724e624e84be7781a85df09845e71d5');
INSERT INTO audit VALUES (5,1798266312149592,'ann','local','request.vote','1margcne6pqn9whf80sa','1margcne6pqn9whf80sa-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"open"}','c2659e49c37c2434b58ae9a280be4fc5f46a80c55c78404b0a372ed4b017e6f6');
INSERT INTO audit VALUES (6,1798266312150854,'ann@example.org','local','request.vote','1margcne6pqn9whf80sa','1margcne6pqn9whf80sa-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"approved"}','1405a47187e31e88135360cf787d6abad7850d04688327b83c1ba49517756b0a');
INSERT INTO audit VALUES (7,1798266312177948,'ann','local','request.vote','1margcnf53jfffwafy2r','1margcnf53jfffwafy2r-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"open"}','17aa4ab0fa811050c069222dcb4f3238c4941f893b644743070f55a320f2cc44');
INSERT INTO audit VALUES (8,1798266312198566,'ann','local','request.vote','1margcnfp4w3wwvpzvya','1margcnfp4w3wwvpzvya-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"open"}','33890d6c3b3628d459af5c07bfe336a135009b98dfbd1da9e1085088cfcf9da9');
INSERT INTO audit VALUES (9,1798266312200005,'ann​','local','request.vote','1margcnfp4w3wwvpzvya','1margcnfp4w3wwvpzvya-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"approved"}','cd59e175a539aff7b533776c232195f849b8369aca8f7219e15095269b9ebf68');
INSERT INTO audit VALUES (10,1798266312246872,'ann','local','request.vote','1margcnh6jrtfvgc3325','1margcnh6jrtfvgc3325-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"open"}','8839e9bc3334926fc6d92f8a3fda8f27062d3692c764303068d4d9a16e276d4b');
INSERT INTO audit VALUES (11,1798266312250694,'ann​','local','request.vote','1margcnh6jrtfvgc3325','1margcnh6jrtfvgc3325-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"approved"}','3a897135061a71e94dd5be782c806d1d00ae6cc3e9fb589646e4b6ae28f70d5b');
INSERT INTO audit VALUES (12,1798266312280951,'ann','local','request.vote','1margcnj8a8z3mhc54zv','1margcnj8a8z3mhc54zv-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"open"}','c20d0d1c2c586bcaac50c8fc4bd408a12f3bf09405093bf7217fd69255d75fbb');
INSERT INTO audit VALUES (13,1798266312296862,'ann','local','request.vote','1margcnjvyn9h2krvdt2','1margcnjvyn9h2krvdt2-3','{"approved":true,"digest":"5e48498eec53a39c858cb9e9076e885719a0194d4bcdd1a678cf4b2d63376482","revision":2,"outcome":"approved"}','56acceaec16ebad628e4753a6fed9f607d40462dc5fbfdb28954c28e5e4bb256');
INSERT INTO audit VALUES (14,1798266312345761,'ann','local','request.vote','1margcnm50njhfnen7s7','1margcnm50njhfnen7s7-3','{"approved":true,"digest":"5e48498eec53a39c858cb9e9076e885719a0194d4bcdd1a678cf4b2d63376482","revision":2,"outcome":"approved"}','e520c1cf1e9739de3fe0ac36f9869077e22f89fae3a6daf1abb557d4df93e1eb');
INSERT INTO audit VALUES (15,1798266312388923,'ann','local','request.vote','1margcnnmf50m6fv8zeb','1margcnnmf50m6fv8zeb-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"approved"}','af5a0355d2c5a306ac7b79c83fa3c88c78d4dced13092589967b45e831df1ad5');
INSERT INTO audit VALUES (16,1798266312436665,'ann','local','request.vote','1margcnq1n26vk7mntht','1margcnq1n26vk7mntht-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"approved"}','5bccd2691b40ad3b49fb7e47671a8eac1d1712a31882dd1d4c504fe33baa0e4d');
INSERT INTO audit VALUES (17,1798266312489814,'ann','local','request.vote','1margcndt5g0nmmg1wdm','1margcndt5g0nmmg1wdm-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"open"}','2cf8f2a306e0fee548f21b9159ec1116b807b32aab0fa108943fe9b70e650d49');
INSERT INTO audit VALUES (18,1798266312491641,'ann@example.org','local','request.vote','1margcndt5g0nmmg1wdm','1margcndt5g0nmmg1wdm-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"approved"}','ba292c621125fa19cfa27db078d386dc82dadc2386b8aeaf19b722bd3cd93127');
INSERT INTO audit VALUES (19,1798266312493032,'ann','local','request.vote','1margcngtdh2x75fxfv7','1margcngtdh2x75fxfv7-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"open"}','276a442c3b367591b7e7da9e3290408f8098433056ee0001fc604c96c0c53c5a');
INSERT INTO audit VALUES (20,1798266312493976,'ann​','local','request.vote','1margcngtdh2x75fxfv7','1margcngtdh2x75fxfv7-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"approved"}','85860ec47c46e116cd21d33a7b2d8b8945c48d570053fa5dd8067a5f8992765c');
INSERT INTO audit VALUES (21,1798266312495121,'ann','local','request.vote','1margcnkqed932s1645h','1margcnkqed932s1645h-3','{"approved":true,"digest":"5e48498eec53a39c858cb9e9076e885719a0194d4bcdd1a678cf4b2d63376482","revision":2,"outcome":"approved"}','0fa9a9ead78618611ec224f473488e17c0087c5435a32f463c313b64c4aedfaf');
INSERT INTO audit VALUES (22,1798266312496332,'ann','local','request.vote','1margcnpm3eq68an9jds','1margcnpm3eq68an9jds-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"approved"}','fda8e84b04f91e753fcbf53afb4bb6922970773b8aaa07b11e4c8a5af3b165f9');
CREATE TABLE settings (
  name TEXT PRIMARY KEY,
  value TEXT NOT NULL
) STRICT;
CREATE TABLE webhooks (
  name TEXT PRIMARY KEY CHECK (length(name) BETWEEN 1 AND 128),
  url TEXT NOT NULL,
  events TEXT NOT NULL,
  private INTEGER NOT NULL CHECK (private BETWEEN 0 AND 1),
  secret TEXT NOT NULL,
  old_secret TEXT,
  old_until INTEGER,
  place INTEGER NOT NULL CHECK (place >= 0),
  failures INTEGER NOT NULL CHECK (failures >= 0),
  failing_since INTEGER,
  next_at INTEGER NOT NULL,
  off_at INTEGER,
  off_reason TEXT,
  created_at INTEGER NOT NULL
) STRICT;
CREATE TABLE deliveries (
  webhook TEXT NOT NULL,
  event INTEGER NOT NULL,
  run INTEGER NOT NULL,
  id TEXT NOT NULL,
  at INTEGER NOT NULL,
  body TEXT NOT NULL,
  tries INTEGER NOT NULL CHECK (tries >= 0),
  failing_since INTEGER,
  next_at INTEGER,
  problem TEXT,
  PRIMARY KEY (webhook, run, event)
) STRICT, WITHOUT ROWID;
CREATE TABLE devices (
  id TEXT PRIMARY KEY,
  owner TEXT NOT NULL,
  name TEXT NOT NULL,
  endpoint TEXT NOT NULL,
  public_key TEXT NOT NULL,
  auth TEXT NOT NULL,
  created_at INTEGER NOT NULL
) STRICT;
CREATE TABLE reach (
  owner TEXT PRIMARY KEY,
  addresses TEXT NOT NULL
) STRICT;
CREATE TABLE addresses (
  address TEXT PRIMARY KEY,
  next_at INTEGER NOT NULL,
  gap INTEGER NOT NULL CHECK (gap >= 0),
  failures INTEGER NOT NULL CHECK (failures >= 0),
  failing_since INTEGER,
  problem TEXT
) STRICT;
CREATE TABLE notifications (
  run INTEGER NOT NULL,
  request INTEGER NOT NULL,
  address TEXT NOT NULL,
  revision INTEGER NOT NULL CHECK (revision >= 0),
  due_at INTEGER,
  told_at INTEGER,
  PRIMARY KEY (run, request, address)
) STRICT, WITHOUT ROWID;
CREATE INDEX runs_ready ON runs (workflow, ready_at) WHERE ready_at IS NOT NULL;
CREATE INDEX runs_due ON runs (due_at) WHERE due_at IS NOT NULL;
CREATE INDEX runs_owner ON runs (owner) WHERE owner IS NOT NULL;
CREATE INDEX runs_parent ON runs (parent) WHERE parent IS NOT NULL;
CREATE INDEX runs_idempotency ON runs (workflow, idempotency_key) WHERE idempotency_key IS NOT NULL;
CREATE INDEX runs_unfinished ON runs (key) WHERE ended_at IS NULL;
CREATE INDEX runs_workflow ON runs (workflow);
CREATE INDEX runs_failed ON runs (ended_at) WHERE status = 'failed';
CREATE INDEX runs_line ON runs (line, created_at - head_start) WHERE line IS NOT NULL AND placed_at IS NULL AND ended_at IS NULL;
CREATE INDEX runs_places ON runs (line, ended_at, placed_at) WHERE line IS NOT NULL AND placed_at IS NOT NULL;
CREATE INDEX runs_starts ON runs (line, placed_at) WHERE line IS NOT NULL AND placed_at IS NOT NULL;
CREATE INDEX runs_ended ON runs (workflow, status, ended_at, successor, parent)
  WHERE ended_at IS NOT NULL AND parent IS NULL;
CREATE INDEX runs_unsuccessful ON runs (key) WHERE ended_at IS NOT NULL AND status <> 'completed';
CREATE TRIGGER label_accepted AFTER INSERT ON runs WHEN new.labels <> '{}' BEGIN
  INSERT INTO labels SELECT key, value, new.key FROM json_each(iif(json_valid(new.labels), new.labels, '{}'))
  WHERE key <> '';
END;
CREATE TRIGGER label_deleted AFTER DELETE ON runs WHEN old.labels <> '{}' BEGIN
  DELETE FROM labels WHERE run = old.key
  AND (name, value) IN (SELECT key, value FROM json_each(iif(json_valid(old.labels), old.labels, '{}')));
END;
CREATE UNIQUE INDEX journal_run ON journal (run, number);
CREATE INDEX requests_run ON requests (run);
CREATE INDEX requests_open ON requests (key) WHERE status = 'open';
CREATE INDEX requests_attention ON requests (key) WHERE status = 'open' AND kind = 'attention';
CREATE INDEX requests_topic ON requests (topic) WHERE status = 'open' AND topic IS NOT NULL;
CREATE INDEX logs_run ON logs (run);
CREATE INDEX large_uses_digest ON large_uses (digest);
CREATE TRIGGER count_accepted AFTER INSERT ON runs WHEN new.ended_at IS NOT NULL BEGIN
  INSERT INTO ended_runs VALUES (new.workflow, new.status, ifnull(new.successor, '') <> '', 1)
  ON CONFLICT DO UPDATE SET runs = runs + 1;
END;
CREATE TRIGGER count_changed AFTER UPDATE OF ended_at, successor ON runs
WHEN new.ended_at IS NOT NULL AND (old.ended_at IS NULL OR ifnull(old.successor, '') <> ifnull(new.successor, ''))
BEGIN
  UPDATE ended_runs SET runs = runs - 1 WHERE old.ended_at IS NOT NULL AND workflow = old.workflow
  AND status = old.status AND continued = (ifnull(old.successor, '') <> '');
  INSERT INTO ended_runs VALUES (new.workflow, new.status, ifnull(new.successor, '') <> '', 1)
  ON CONFLICT DO UPDATE SET runs = runs + 1;
END;
CREATE TRIGGER count_deleted AFTER DELETE ON runs WHEN old.ended_at IS NOT NULL BEGIN
  UPDATE ended_runs SET runs = runs - 1
  WHERE workflow = old.workflow AND status = old.status AND continued = (ifnull(old.successor, '') <> '');
END;
CREATE INDEX messages_topic ON messages (topic);
CREATE INDEX schedules_next ON schedules (next_at) WHERE next_at IS NOT NULL;
CREATE UNIQUE INDEX users_address ON users (account);
CREATE UNIQUE INDEX users_account ON users (issuer, subject);
CREATE INDEX users_deputy ON users (deputy) WHERE deputy IS NOT NULL;
CREATE INDEX links_expires_at ON links (expires_at);
CREATE INDEX replies_at ON replies (at);
CREATE INDEX audit_run ON audit (run) WHERE run IS NOT NULL;
CREATE TRIGGER audit_grows BEFORE INSERT ON audit WHEN EXISTS (SELECT 1 FROM audit WHERE id >= NEW.id)
BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
CREATE TRIGGER audit_stays BEFORE UPDATE ON audit BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
CREATE TRIGGER audit_keeps BEFORE DELETE ON audit BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
CREATE INDEX deliveries_due ON deliveries (webhook, next_at, event) WHERE next_at IS NOT NULL;
CREATE INDEX devices_owner ON devices (owner);
CREATE INDEX notifications_due ON notifications (address, due_at) WHERE due_at IS NOT NULL;
