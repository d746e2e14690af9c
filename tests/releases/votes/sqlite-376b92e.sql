PRAGMA application_id = 1330860114;
PRAGMA user_version = 2;
CREATE TABLE runs (
  key INTEGER PRIMARY KEY,
  id TEXT NOT NULL UNIQUE CHECK (length(id) BETWEEN 1 AND 128),
  workflow TEXT NOT NULL CHECK (length(workflow) BETWEEN 1 AND 128),
  version TEXT,
  status TEXT NOT NULL CHECK (status IN ('pending', 'in-progress', 'awaiting', 'completed', 'failed', 'cancelled')),
  attempt INTEGER NOT NULL CHECK (attempt >= 0),
  epoch INTEGER NOT NULL CHECK (epoch >= 0),
  owner INTEGER REFERENCES workers (key),
  event INTEGER NOT NULL CHECK (event >= 1),
  executing INTEGER NOT NULL CHECK (executing IN (0, 1)),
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
  timed_out INTEGER NOT NULL CHECK (timed_out IN (0, 1)),
  -- pause
  pause_at INTEGER,
  pause_settled_at INTEGER CHECK (pause_settled_at IS NULL OR pause_at IS NOT NULL),
  pause_by TEXT,
  pause_reason TEXT,
  paused_us INTEGER NOT NULL CHECK (paused_us >= 0),
  -- cancel
  cancel TEXT NOT NULL CHECK (cancel IN ('none', 'asked', 'cancelling')),
  cancel_at INTEGER,
  cancel_deadline INTEGER,
  cancel_by TEXT,
  cancel_reason TEXT,
  judged INTEGER NOT NULL CHECK (judged IN (0, 1)),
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
  CHECK ((ended_at IS NOT NULL) = (status IN ('completed', 'failed', 'cancelled'))),
  CHECK (ended_at IS NULL OR (owner IS NULL AND executing = 0 AND open_requests = 0)),
  CHECK (executing = 0 OR owner IS NOT NULL)
) STRICT;
INSERT INTO runs VALUES (1,'1margcjmvabqhvzgk55r','release-votes',NULL,'awaiting',1,1,NULL,11,0,0,NULL,NULL,NULL,NULL,4860,NULL,1798266309276085,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,1,'{}','{"case":"address-used"}',NULL,'14b9c502f84e3862ad6db008ce5e12e647ca4f529a4c48a7743a32af8e5f32cf',NULL,'1margcjmvabqhvzgk55r',0,0,NULL,NULL,1798266309276085,1798266309276085,1798266309372526,NULL);
INSERT INTO runs VALUES (2,'1margcjnffc7zd0105dr','release-votes',NULL,'in-progress',1,1,NULL,7,0,7,1798266309392597,NULL,NULL,NULL,1138,NULL,1798266309295775,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{}','{"case":"address-unseen"}',NULL,'bc6736aa3575ab161750caca921c3b5769a9c92c714f4f29419d4eefc8f510e3',NULL,'1margcjnffc7zd0105dr',0,0,NULL,NULL,1798266309295775,1798266309295775,1798266309392597,NULL);
INSERT INTO runs VALUES (3,'1margcjnhzd1qahegsk8','release-votes',NULL,'failed',1,1,NULL,9,0,0,NULL,NULL,NULL,NULL,2958,NULL,1798266309297814,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{}','{"case":"address-failed"}',NULL,'f694acfd4a1abb64a2d213f3b5010c454ce1ade1b51bad1018a0935fb1804229',NULL,'1margcjnhzd1qahegsk8',0,0,NULL,'{"type":"StepFailedError","message":"step ''pay'' failed: TerminalError: the bank is closed (run 1margcjnhzd1qahegsk8)","code":"step-failed","details":{"position":"2"}}',1798266309297814,1798266309297814,1798266309302527,1798266309302527);
INSERT INTO runs VALUES (4,'1margcjp26kwzb4zts9q','release-votes',NULL,'awaiting',1,1,NULL,6,0,0,NULL,NULL,NULL,NULL,2865,NULL,1798266309314155,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,1,'{}','{"case":"address-open"}',NULL,'631db1e983b822cb32c435ed0784ceb5723c64ab00e13d19bb684e3b6d49aa38',NULL,'1margcjp26kwzb4zts9q',0,0,NULL,NULL,1798266309314155,1798266309314155,1798266309372526,NULL);
INSERT INTO runs VALUES (5,'1margcjp7jk0abmsg98b','release-votes',NULL,'awaiting',1,1,NULL,11,0,0,NULL,NULL,NULL,NULL,3457,NULL,1798266309319087,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,1,'{}','{"case":"invisible-used"}',NULL,'1f3771f7b47d4759ee7d85b94e5a2d957a564ca369dd85c982fc47bebf9091b7',NULL,'1margcjp7jk0abmsg98b',0,0,NULL,NULL,1798266309319087,1798266309319087,1798266309372526,NULL);
INSERT INTO runs VALUES (6,'1margcjpws47zc1nytg7','release-votes',NULL,'in-progress',1,1,NULL,7,0,7,1798266309396921,NULL,NULL,NULL,3645,NULL,1798266309340450,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{}','{"case":"invisible-unseen"}',NULL,'3295ae1e60d566aec456bdfc06b29ca26ae58916102d29f039b1b20350d4980b',NULL,'1margcjpws47zc1nytg7',0,0,NULL,NULL,1798266309340450,1798266309340450,1798266309396921,NULL);
INSERT INTO runs VALUES (7,'1margcjq1rmap28mqc40','release-votes',NULL,'failed',1,1,NULL,9,0,0,NULL,NULL,NULL,NULL,9613,NULL,1798266309345720,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{}','{"case":"invisible-failed"}',NULL,'42d1567240c86457716b5b0ef31668f286221513831ef811fa05b07419b10c93',NULL,'1margcjq1rmap28mqc40',0,0,NULL,'{"type":"StepFailedError","message":"step ''pay'' failed: TerminalError: the bank is closed (run 1margcjq1rmap28mqc40)","code":"step-failed","details":{"position":"2"}}',1798266309345720,1798266309345720,1798266309358340,1798266309358340);
INSERT INTO runs VALUES (8,'1margcjqnx33tkdjhws0','release-votes',NULL,'awaiting',1,1,NULL,6,0,0,NULL,NULL,NULL,NULL,1891,NULL,1798266309365471,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,1,'{}','{"case":"invisible-open"}',NULL,'9a241f7ce32451fa9e71449288181858bcfbc08d9fd945e0cba063365edb9be2',NULL,'1margcjqnx33tkdjhws0',0,0,NULL,NULL,1798266309365471,1798266309365471,1798266309372526,NULL);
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
  checksum INTEGER NOT NULL
) STRICT;
INSERT INTO journal VALUES (1,1,1,1798266309276085,'run.started','pending',NULL,'release-votes',NULL,NULL,'"address-used"',1178733060);
INSERT INTO journal VALUES (2,1,2,1798266309276085,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1}',3885229208);
INSERT INTO journal VALUES (3,1,3,1798266309277909,'request.opened',NULL,'1','approval','32edbfa1f50a9b33',NULL,'{"requestId":"1margcjmvabqhvzgk55r-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',1733987913);
INSERT INTO journal VALUES (4,1,4,1798266309277909,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,127788191);
INSERT INTO journal VALUES (5,1,5,1798266309280128,'request.voted',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcjmvabqhvzgk55r-3","by":"ann","vote":"approved","reason":null}',3305781950);
INSERT INTO journal VALUES (6,1,6,1798266309281077,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcjmvabqhvzgk55r-3","by":"ann@example.org","vote":"approved","reason":null,"outcome":"approved"}',1994520555);
INSERT INTO journal VALUES (7,1,7,1798266309284113,'request.completed',NULL,'1','approval','32edbfa1f50a9b33',NULL,'{"approved":true,"reason":null,"approvedBy":"ann@example.org","timestamp":"2026-12-26T06:25:09.281Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:09.280Z"},{"by":"ann@example.org","approved":true,"reason":null,"at":"2026-12-26T06:25:09.281Z"}],"runId":"1margcjmvabqhvzgk55r"}',4275415398);
INSERT INTO journal VALUES (8,1,8,1798266309284113,'step.completed',NULL,'2','pay','2884f12c5a4937db',1798266309283800,'null',3495492951);
INSERT INTO journal VALUES (9,1,9,1798266309284113,'request.opened',NULL,'3','approval','cbf545e000b0769c',NULL,'{"requestId":"1margcjmvabqhvzgk55r-9","kind":"approval","prompt":"Go on?","digest":"9515b311994167f7aaa90d7d74938f8c5d3a4ae11d7207999bf35979b04958ff","expiresAt":null,"gate":false}',3621617352);
INSERT INTO journal VALUES (10,1,10,1798266309284113,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,2411519897);
INSERT INTO journal VALUES (11,2,1,1798266309295775,'run.started','pending',NULL,'release-votes',NULL,NULL,'"address-unseen"',1277185268);
INSERT INTO journal VALUES (12,2,2,1798266309295775,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1}',1534387967);
INSERT INTO journal VALUES (13,2,3,1798266309296913,'request.opened',NULL,'1','approval','32edbfa1f50a9b33',NULL,'{"requestId":"1margcjnffc7zd0105dr-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',2393442176);
INSERT INTO journal VALUES (14,2,4,1798266309296913,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,1306516033);
INSERT INTO journal VALUES (15,3,1,1798266309297814,'run.started','pending',NULL,'release-votes',NULL,NULL,'"address-failed"',3333692689);
INSERT INTO journal VALUES (16,3,2,1798266309297814,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1}',3785013157);
INSERT INTO journal VALUES (17,3,3,1798266309298605,'request.opened',NULL,'1','approval','32edbfa1f50a9b33',NULL,'{"requestId":"1margcjnhzd1qahegsk8-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',827668396);
INSERT INTO journal VALUES (18,3,4,1798266309298605,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,370251395);
INSERT INTO journal VALUES (19,3,5,1798266309299540,'request.voted',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcjnhzd1qahegsk8-3","by":"ann","vote":"approved","reason":null}',244444173);
INSERT INTO journal VALUES (20,3,6,1798266309300360,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcjnhzd1qahegsk8-3","by":"ann@example.org","vote":"approved","reason":null,"outcome":"approved"}',2786669912);
INSERT INTO journal VALUES (21,3,7,1798266309301957,'request.completed',NULL,'1','approval','32edbfa1f50a9b33',NULL,'{"approved":true,"reason":null,"approvedBy":"ann@example.org","timestamp":"2026-12-26T06:25:09.300Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:09.299Z"},{"by":"ann@example.org","approved":true,"reason":null,"at":"2026-12-26T06:25:09.300Z"}],"runId":"1margcjnhzd1qahegsk8"}',3348781970);
INSERT INTO journal VALUES (22,3,8,1798266309301957,'step.failed',NULL,'2','pay','33d04bd775e7b6c6',1798266309301301,'{"type":"TerminalError","message":"the bank is closed","code":"terminal","attempts":1,"terminal":true}',1797575376);
INSERT INTO journal VALUES (23,3,9,1798266309302527,'run.failed','failed',NULL,NULL,NULL,NULL,'{"type":"StepFailedError","message":"step ''pay'' failed: TerminalError: the bank is closed (run 1margcjnhzd1qahegsk8)","code":"step-failed","details":{"position":"2"}}',2487700223);
INSERT INTO journal VALUES (24,4,1,1798266309314155,'run.started','pending',NULL,'release-votes',NULL,NULL,'"address-open"',837808701);
INSERT INTO journal VALUES (25,4,2,1798266309314155,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1}',624960699);
INSERT INTO journal VALUES (26,4,3,1798266309317020,'request.opened',NULL,'1','approval','32edbfa1f50a9b33',NULL,'{"requestId":"1margcjp26kwzb4zts9q-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',3155191107);
INSERT INTO journal VALUES (27,4,4,1798266309317020,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,516911815);
INSERT INTO journal VALUES (28,4,5,1798266309318067,'request.voted',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcjp26kwzb4zts9q-3","by":"ann","vote":"approved","reason":null}',1258756586);
INSERT INTO journal VALUES (29,5,1,1798266309319087,'run.started','pending',NULL,'release-votes',NULL,NULL,'"invisible-used"',3580376366);
INSERT INTO journal VALUES (30,5,2,1798266309319087,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1}',3986726252);
INSERT INTO journal VALUES (31,5,3,1798266309319949,'request.opened',NULL,'1','approval','063a9a4d3a88b954',NULL,'{"requestId":"1margcjp7jk0abmsg98b-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',3566181424);
INSERT INTO journal VALUES (32,5,4,1798266309319949,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,98302462);
INSERT INTO journal VALUES (33,5,5,1798266309322060,'request.voted',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcjp7jk0abmsg98b-3","by":"ann","vote":"approved","reason":null}',4213079127);
INSERT INTO journal VALUES (34,5,6,1798266309325977,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcjp7jk0abmsg98b-3","by":"ann​","vote":"approved","reason":null,"outcome":"approved"}',1256439848);
INSERT INTO journal VALUES (35,5,7,1798266309328572,'request.completed',NULL,'1','approval','063a9a4d3a88b954',NULL,'{"approved":true,"reason":null,"approvedBy":"ann​","timestamp":"2026-12-26T06:25:09.325Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:09.322Z"},{"by":"ann​","approved":true,"reason":null,"at":"2026-12-26T06:25:09.325Z"}],"runId":"1margcjp7jk0abmsg98b"}',3236252525);
INSERT INTO journal VALUES (36,5,8,1798266309328572,'step.completed',NULL,'2','pay','2884f12c5a4937db',1798266309328357,'null',405697478);
INSERT INTO journal VALUES (37,5,9,1798266309328572,'request.opened',NULL,'3','approval','cbf545e000b0769c',NULL,'{"requestId":"1margcjp7jk0abmsg98b-9","kind":"approval","prompt":"Go on?","digest":"9515b311994167f7aaa90d7d74938f8c5d3a4ae11d7207999bf35979b04958ff","expiresAt":null,"gate":false}',2384457661);
INSERT INTO journal VALUES (38,5,10,1798266309328572,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,558108410);
INSERT INTO journal VALUES (39,6,1,1798266309340450,'run.started','pending',NULL,'release-votes',NULL,NULL,'"invisible-unseen"',1723481530);
INSERT INTO journal VALUES (40,6,2,1798266309340450,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1}',3644910550);
INSERT INTO journal VALUES (41,6,3,1798266309344095,'request.opened',NULL,'1','approval','063a9a4d3a88b954',NULL,'{"requestId":"1margcjpws47zc1nytg7-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',1734588532);
INSERT INTO journal VALUES (42,6,4,1798266309344095,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,2704786402);
INSERT INTO journal VALUES (43,7,1,1798266309345720,'run.started','pending',NULL,'release-votes',NULL,NULL,'"invisible-failed"',1367919883);
INSERT INTO journal VALUES (44,7,2,1798266309345720,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1}',2228761448);
INSERT INTO journal VALUES (45,7,3,1798266309346879,'request.opened',NULL,'1','approval','063a9a4d3a88b954',NULL,'{"requestId":"1margcjq1rmap28mqc40-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',3379709064);
INSERT INTO journal VALUES (46,7,4,1798266309346879,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,680554729);
INSERT INTO journal VALUES (47,7,5,1798266309348290,'request.voted',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcjq1rmap28mqc40-3","by":"ann","vote":"approved","reason":null}',410882976);
INSERT INTO journal VALUES (48,7,6,1798266309349886,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcjq1rmap28mqc40-3","by":"ann​","vote":"approved","reason":null,"outcome":"approved"}',434182194);
INSERT INTO journal VALUES (49,7,7,1798266309354802,'request.completed',NULL,'1','approval','063a9a4d3a88b954',NULL,'{"approved":true,"reason":null,"approvedBy":"ann​","timestamp":"2026-12-26T06:25:09.349Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:09.348Z"},{"by":"ann​","approved":true,"reason":null,"at":"2026-12-26T06:25:09.349Z"}],"runId":"1margcjq1rmap28mqc40"}',1212229404);
INSERT INTO journal VALUES (50,7,8,1798266309354802,'step.failed',NULL,'2','pay','33d04bd775e7b6c6',1798266309354315,'{"type":"TerminalError","message":"the bank is closed","code":"terminal","attempts":1,"terminal":true}',1353377574);
INSERT INTO journal VALUES (51,7,9,1798266309358340,'run.failed','failed',NULL,NULL,NULL,NULL,'{"type":"StepFailedError","message":"step ''pay'' failed: TerminalError: the bank is closed (run 1margcjq1rmap28mqc40)","code":"step-failed","details":{"position":"2"}}',1996646705);
INSERT INTO journal VALUES (52,8,1,1798266309365471,'run.started','pending',NULL,'release-votes',NULL,NULL,'"invisible-open"',2298878783);
INSERT INTO journal VALUES (53,8,2,1798266309365471,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":1}',3691548200);
INSERT INTO journal VALUES (54,8,3,1798266309367362,'request.opened',NULL,'1','approval','063a9a4d3a88b954',NULL,'{"requestId":"1margcjqnx33tkdjhws0-3","kind":"approval","prompt":"Pay?","digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","expiresAt":null,"gate":false}',519085386);
INSERT INTO journal VALUES (55,8,4,1798266309367362,'run.status','awaiting',NULL,NULL,NULL,NULL,NULL,2488655703);
INSERT INTO journal VALUES (56,8,5,1798266309369239,'request.voted',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcjqnx33tkdjhws0-3","by":"ann","vote":"approved","reason":null}',4273383272);
INSERT INTO journal VALUES (57,1,11,1798266309372526,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',198403362);
INSERT INTO journal VALUES (58,2,5,1798266309372526,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',495605191);
INSERT INTO journal VALUES (59,4,6,1798266309372526,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',3735286270);
INSERT INTO journal VALUES (60,5,11,1798266309372526,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',1146356715);
INSERT INTO journal VALUES (61,6,5,1798266309372526,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',1159646820);
INSERT INTO journal VALUES (62,8,6,1798266309372526,'run.parked',NULL,NULL,NULL,NULL,NULL,'{"wakeAt":null}',924736795);
INSERT INTO journal VALUES (63,2,6,1798266309386875,'request.voted',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcjnffc7zd0105dr-3","by":"ann","vote":"approved","reason":null}',3540223628);
INSERT INTO journal VALUES (64,2,7,1798266309392597,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcjnffc7zd0105dr-3","by":"ann@example.org","vote":"approved","reason":null,"outcome":"approved"}',3409328437);
INSERT INTO journal VALUES (65,6,6,1798266309394904,'request.voted',NULL,'1','approval',NULL,NULL,'{"requestId":"1margcjpws47zc1nytg7-3","by":"ann","vote":"approved","reason":null}',3283293724);
INSERT INTO journal VALUES (66,6,7,1798266309396921,'request.closed','in-progress','1','approval',NULL,NULL,'{"requestId":"1margcjpws47zc1nytg7-3","by":"ann​","vote":"approved","reason":null,"outcome":"approved"}',582174677);
CREATE TABLE requests (
  key INTEGER PRIMARY KEY,
  id TEXT NOT NULL UNIQUE,
  run INTEGER NOT NULL,
  kind TEXT NOT NULL CHECK (kind IN ('approval', 'input', 'attention')),
  position TEXT,
  status TEXT NOT NULL CHECK (status IN ('open', 'approved', 'rejected', 'expired', 'answered', 'cancelled')),
  prompt TEXT NOT NULL,
  payload TEXT,
  digest TEXT NOT NULL,
  revision INTEGER NOT NULL CHECK (revision >= 1),
  schema TEXT,
  approvers TEXT NOT NULL,
  required INTEGER NOT NULL CHECK (required >= 1),
  threshold INTEGER NOT NULL CHECK (threshold >= 1),
  auto_approve INTEGER NOT NULL CHECK (auto_approve IN (0, 1)),
  on_reject TEXT NOT NULL CHECK (on_reject IN ('return', 'cancel', 'continue')),
  opened_at INTEGER NOT NULL,
  expires_at INTEGER,
  closed_at INTEGER,
  responses TEXT NOT NULL,
  answer TEXT,
  message TEXT,
  CHECK ((status = 'open') = (closed_at IS NULL))
) STRICT;
INSERT INTO requests VALUES (1,'1margcjmvabqhvzgk55r-3',1,'approval','1','approved','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'["ann","ann@example.org"]',2,1,0,'return',1798266309277909,NULL,1798266309281077,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:09.280Z"},{"by":"ann@example.org","approved":true,"reason":null,"at":"2026-12-26T06:25:09.281Z"}]',NULL,NULL);
INSERT INTO requests VALUES (2,'1margcjmvabqhvzgk55r-9',1,'approval','3','open','Go on?',NULL,'9515b311994167f7aaa90d7d74938f8c5d3a4ae11d7207999bf35979b04958ff',1,NULL,'[]',1,1,0,'return',1798266309284113,NULL,NULL,'[]',NULL,NULL);
INSERT INTO requests VALUES (3,'1margcjnffc7zd0105dr-3',2,'approval','1','approved','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'["ann","ann@example.org"]',2,1,0,'return',1798266309296913,NULL,1798266309392597,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:09.386Z"},{"by":"ann@example.org","approved":true,"reason":null,"at":"2026-12-26T06:25:09.392Z"}]',NULL,NULL);
INSERT INTO requests VALUES (4,'1margcjnhzd1qahegsk8-3',3,'approval','1','approved','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'["ann","ann@example.org"]',2,1,0,'return',1798266309298605,NULL,1798266309300360,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:09.299Z"},{"by":"ann@example.org","approved":true,"reason":null,"at":"2026-12-26T06:25:09.300Z"}]',NULL,NULL);
INSERT INTO requests VALUES (5,'1margcjp26kwzb4zts9q-3',4,'approval','1','open','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'["ann","ann@example.org"]',2,1,0,'return',1798266309317020,NULL,NULL,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:09.318Z"}]',NULL,NULL);
INSERT INTO requests VALUES (6,'1margcjp7jk0abmsg98b-3',5,'approval','1','approved','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'["ann","ann​"]',2,1,0,'return',1798266309319949,NULL,1798266309325977,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:09.322Z"},{"by":"ann​","approved":true,"reason":null,"at":"2026-12-26T06:25:09.325Z"}]',NULL,NULL);
INSERT INTO requests VALUES (7,'1margcjp7jk0abmsg98b-9',5,'approval','3','open','Go on?',NULL,'9515b311994167f7aaa90d7d74938f8c5d3a4ae11d7207999bf35979b04958ff',1,NULL,'[]',1,1,0,'return',1798266309328572,NULL,NULL,'[]',NULL,NULL);
INSERT INTO requests VALUES (8,'1margcjpws47zc1nytg7-3',6,'approval','1','approved','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'["ann","ann​"]',2,1,0,'return',1798266309344095,NULL,1798266309396921,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:09.394Z"},{"by":"ann​","approved":true,"reason":null,"at":"2026-12-26T06:25:09.396Z"}]',NULL,NULL);
INSERT INTO requests VALUES (9,'1margcjq1rmap28mqc40-3',7,'approval','1','approved','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'["ann","ann​"]',2,1,0,'return',1798266309346879,NULL,1798266309349886,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:09.348Z"},{"by":"ann​","approved":true,"reason":null,"at":"2026-12-26T06:25:09.349Z"}]',NULL,NULL);
INSERT INTO requests VALUES (10,'1margcjqnx33tkdjhws0-3',8,'approval','1','open','Pay?','500','835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd',1,NULL,'["ann","ann​"]',2,1,0,'return',1798266309367362,NULL,NULL,'[{"by":"ann","approved":true,"reason":null,"at":"2026-12-26T06:25:09.369Z"}]',NULL,NULL);
CREATE TABLE logs (
  id INTEGER PRIMARY KEY,
  run INTEGER NOT NULL,
  at INTEGER NOT NULL,
  level TEXT NOT NULL,
  message TEXT NOT NULL,
  attempt INTEGER NOT NULL,
  step TEXT,
  fields TEXT
) STRICT;
INSERT INTO logs VALUES (1,3,1798266309301783,'warning','step pay failed (try 1): TerminalError: the bank is closed',1,'pay','{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-huzkt2xd/program.py\", line 25, in pay\n    raise TerminalError(\"the bank is closed\")\nosprotocol.errors.TerminalError: the bank is closed\n"}');
INSERT INTO logs VALUES (2,3,1798266309302447,'error','attempt 1 failed: StepFailedError: step ''pay'' failed: TerminalError: the bank is closed (run 1margcjnhzd1qahegsk8)',1,NULL,NULL);
INSERT INTO logs VALUES (3,7,1798266309354612,'warning','step pay failed (try 1): TerminalError: the bank is closed',1,'pay','{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-huzkt2xd/program.py\", line 25, in pay\n    raise TerminalError(\"the bank is closed\")\nosprotocol.errors.TerminalError: the bank is closed\n"}');
INSERT INTO logs VALUES (4,7,1798266309357819,'error','attempt 1 failed: StepFailedError: step ''pay'' failed: TerminalError: the bank is closed (run 1margcjq1rmap28mqc40)',1,NULL,NULL);
CREATE TABLE hooks (
  run INTEGER PRIMARY KEY,
  number INTEGER NOT NULL
) STRICT;
CREATE TABLE workers (
  key INTEGER PRIMARY KEY,
  id TEXT NOT NULL UNIQUE,
  name TEXT NOT NULL,
  status TEXT NOT NULL CHECK (status IN ('alive', 'dead', 'evicted', 'stopped')),
  started_at INTEGER NOT NULL,
  seen_at INTEGER NOT NULL,
  workflows TEXT NOT NULL
) STRICT;
INSERT INTO workers VALUES (1,'1margcjmsmvazzw0k0s1','vm:27255','stopped',1798266309273459,1798266309273459,'["release-votes"]');
CREATE TABLE users (
  key INTEGER PRIMARY KEY,
  name TEXT NOT NULL CHECK (length(name) BETWEEN 1 AND 128),
  identity TEXT NOT NULL UNIQUE,
  roles TEXT NOT NULL,
  password TEXT,
  created_at INTEGER NOT NULL,
  disabled_at INTEGER
) STRICT;
INSERT INTO users VALUES (1,'ann','ann','["approver"]',NULL,1798266308319237,NULL);
INSERT INTO users VALUES (2,'b￼ob','b￼ob','["approver"]',NULL,1798266308860133,NULL);
CREATE TABLE tokens (
  id TEXT PRIMARY KEY,
  user INTEGER NOT NULL REFERENCES users (key),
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
  user INTEGER NOT NULL REFERENCES users (key),
  created_at INTEGER NOT NULL,
  seen_at INTEGER NOT NULL,
  expires_at INTEGER NOT NULL
) STRICT;
CREATE TABLE links (
  hash TEXT PRIMARY KEY,
  user INTEGER NOT NULL REFERENCES users (key),
  expires_at INTEGER NOT NULL,
  used_at INTEGER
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
INSERT INTO audit VALUES (1,1798266308319237,'root','local','user.add',NULL,NULL,'{"user":"ann","roles":["approver"],"password":false}','17fc5db0dc9a36bdc181709e8606ee2993fdad51aaf7adeef7db142bca4ea25e');
INSERT INTO audit VALUES (2,1798266308860133,'root','local','user.add',NULL,NULL,'{"user":"b￼ob","roles":["approver"],"password":false}','aa32313dcce425feb6a9856bf57c5a2cb5cfaa94376f2869520f04c5356d3857');
INSERT INTO audit VALUES (3,1798266309280128,'ann','local','request.vote','1margcjmvabqhvzgk55r','1margcjmvabqhvzgk55r-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"open"}','068feccf4b7d9e2aacd989a6fc5642ab18a46fcc650326b26aa0962bf1906b0f');
INSERT INTO audit VALUES (4,1798266309281077,'ann@example.org','local','request.vote','1margcjmvabqhvzgk55r','1margcjmvabqhvzgk55r-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"approved"}','8f4b9970891aca08fbcf9222aa30847765c42370c071b5805c1421c3e47bb7ab');
INSERT INTO audit VALUES (5,1798266309299540,'ann','local','request.vote','1margcjnhzd1qahegsk8','1margcjnhzd1qahegsk8-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"open"}','f9a4a4e940a1697e2b4d243d72bc34ff96c800005f87189dfefd705036663b0c');
INSERT INTO audit VALUES (6,1798266309300360,'ann@example.org','local','request.vote','1margcjnhzd1qahegsk8','1margcjnhzd1qahegsk8-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"approved"}','8f4df2a5a55b7ec785057a02231777b556cf6e9755a5eaf3c4bdad3a9546123d');
INSERT INTO audit VALUES (7,1798266309318067,'ann','local','request.vote','1margcjp26kwzb4zts9q','1margcjp26kwzb4zts9q-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"open"}','b379ef962cdef27c505c15ed7dd50ef59997f6e681d25bb6d82b8c428f53f4fa');
INSERT INTO audit VALUES (8,1798266309322060,'ann','local','request.vote','1margcjp7jk0abmsg98b','1margcjp7jk0abmsg98b-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"open"}','13c0773fe2f9a6ec17ddb0c97e621cedc3544aff93afff67f6a95014c271e107');
INSERT INTO audit VALUES (9,1798266309325977,'ann​','local','request.vote','1margcjp7jk0abmsg98b','1margcjp7jk0abmsg98b-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"approved"}','82fdf16c0c042a70f714a7434ddb44b44431f56ea3642fae0c164bfca00a9125');
INSERT INTO audit VALUES (10,1798266309348290,'ann','local','request.vote','1margcjq1rmap28mqc40','1margcjq1rmap28mqc40-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"open"}','00375cac3b47b4076b76720427c4cc6d800d43a6be6b06673208e097a89cfcf6');
INSERT INTO audit VALUES (11,1798266309349886,'ann​','local','request.vote','1margcjq1rmap28mqc40','1margcjq1rmap28mqc40-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"approved"}','2be64823141d3fd33581306911561558727cee2cce12904a0a70a401728ddf1f');
INSERT INTO audit VALUES (12,1798266309369239,'ann','local','request.vote','1margcjqnx33tkdjhws0','1margcjqnx33tkdjhws0-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"open"}','ea2b80243eb89d4a6c807511c27c65e18089062e11627eb30bbff7cbc4156be3');
INSERT INTO audit VALUES (13,1798266309386875,'ann','local','request.vote','1margcjnffc7zd0105dr','1margcjnffc7zd0105dr-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"open"}','9be9c651f866cb88c465151b6b03634c19dc6f5fc31d7056f1461872afcf6097');
INSERT INTO audit VALUES (14,1798266309392597,'ann@example.org','local','request.vote','1margcjnffc7zd0105dr','1margcjnffc7zd0105dr-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"approved"}','e18c165c69a26604fd27828ada29a6a99a57945f9e22f42097b8344b5aba0737');
INSERT INTO audit VALUES (15,1798266309394904,'ann','local','request.vote','1margcjpws47zc1nytg7','1margcjpws47zc1nytg7-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"open"}','b8f3c835f18dab8fa94887b2abe1d4b9d6b16c22425bc4ef8d53a6d5b0381039');
INSERT INTO audit VALUES (16,1798266309396921,'ann​','local','request.vote','1margcjpws47zc1nytg7','1margcjpws47zc1nytg7-3','{"approved":true,"digest":"835bb71da8a764515a2b826ade4e8d89c70b91ecc5ec9019cd019998eafbb0dd","revision":1,"outcome":"approved"}','7e42611e2bbb525d27a656d0920e17a7203de0a2ef8e19068c95dafd5350cb86');
CREATE TABLE settings (
  name TEXT PRIMARY KEY,
  value TEXT NOT NULL
) STRICT;
CREATE INDEX runs_ready ON runs (workflow, ready_at) WHERE ready_at IS NOT NULL;
CREATE INDEX runs_due ON runs (due_at) WHERE due_at IS NOT NULL;
CREATE INDEX runs_owner ON runs (owner) WHERE owner IS NOT NULL;
CREATE INDEX runs_parent ON runs (parent) WHERE parent IS NOT NULL;
CREATE UNIQUE INDEX journal_run ON journal (run, number);
CREATE INDEX requests_run ON requests (run);
CREATE INDEX requests_open ON requests (opened_at) WHERE status = 'open';
CREATE INDEX logs_run ON logs (run);
CREATE INDEX replies_at ON replies (at);
CREATE INDEX audit_run ON audit (run) WHERE run IS NOT NULL;
CREATE TRIGGER audit_grows BEFORE INSERT ON audit WHEN EXISTS (SELECT 1 FROM audit WHERE id >= NEW.id)
BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
CREATE TRIGGER audit_stays BEFORE UPDATE ON audit BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
CREATE TRIGGER audit_keeps BEFORE DELETE ON audit BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
