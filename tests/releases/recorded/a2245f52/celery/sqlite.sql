PRAGMA application_id = 1330860114;
PRAGMA user_version = 17;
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
  limit_source TEXT,
  when_full TEXT,
  trace_context TEXT,
  format INTEGER NOT NULL DEFAULT 1,
  abandoned_step TEXT,
  queue TEXT,
  expires_at INTEGER,
  keep_us INTEGER,
  retrying TEXT,
  started_in TEXT,
  CHECK ((ended_at IS NOT NULL) = (status = 'completed' OR status = 'failed' OR status = 'cancelled')),
  CHECK (ended_at IS NULL OR (owner IS NULL AND executing = 0 AND open_requests = 0)),
  CHECK (executing = 0 OR owner IS NOT NULL)
) STRICT;
INSERT INTO runs VALUES (1,'zww69b9134yh61hs2g04','beat.shop.pulse',NULL,'pending',0,0,NULL,1,0,0,1717200005392826,NULL,NULL,NULL,0,NULL,NULL,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["schedule:declared"]}','{"":"beat.shop.pulse","=queue":"celery.bridge","schedule":"beat.shop.pulse","scheduled-at":"2024-06-01T00:00:05.392Z"}',NULL,'named:6c7acabb65c9d26d9ca3f036dadf3cc8024a20210b8312bce920987f520a1862',NULL,'zww69b9134yh61hs2g04',0,0,NULL,NULL,1717200005392826,NULL,1717200005392826,NULL,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,NULL,NULL,3600000000,NULL,NULL);
INSERT INTO runs VALUES (2,'s8n2314j7s5nf4zn6xz1','shop.add',NULL,'failed',1,1,NULL,5,0,0,NULL,NULL,NULL,NULL,66626,NULL,1717200005560653,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"celery-id":"broken","":"shop.add"}','38972af9-8795-4594-aa9e-b76cb1795443/celery','named:1215df5ac2fd199d8695e1377aeeee8d13650a2a96cdc833f1ed3145b7266a4e',NULL,'s8n2314j7s5nf4zn6xz1',0,0,NULL,'{"type":"ConnectionError","message":"no answer"}',1717200005546735,1717200005560653,1717200005627279,1717200005627279,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'celery',NULL,NULL,NULL,NULL);
INSERT INTO runs VALUES (3,'bb7hwchc69ytqd33b542','shop.add',NULL,'completed',1,1,NULL,5,0,0,NULL,NULL,NULL,NULL,58502,NULL,1717200005637802,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"celery-id":"retried","":"shop.add"}','a6667328-44cc-4ea2-897a-5c1d5c70e8fc/celery','named:bd96cc194ccbb56109a45b5428e6a059157418b101d4ab9a8f787fb51c06acd1',NULL,'bb7hwchc69ytqd33b542',0,0,NULL,NULL,1717200005635120,1717200005637802,1717200005696304,1717200005696304,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'celery',NULL,NULL,NULL,NULL);
INSERT INTO runs VALUES (4,'tkg0dyrgyd7pw3h1cqsq','shop.add',NULL,'pending',0,0,NULL,1,0,0,NULL,1717286400000000,1717286400000000,NULL,0,NULL,NULL,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"celery-id":"retried","celery-retry":"1","":"shop.add"}','7f7b2e85-67d0-4bbb-af88-d29891d387c3/celery','named:90386e3fb133a49bcd42e2832e248a0bf697f4ebd3f9f7c17be110263cdd1d99',NULL,'tkg0dyrgyd7pw3h1cqsq',0,0,NULL,NULL,1717200005681078,NULL,1717200005681078,NULL,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'celery',NULL,NULL,NULL,NULL);
INSERT INTO runs VALUES (5,'benz9pnwkxwgyr7nftp4','shop.add_late',NULL,'in-progress',1,1,2,2,1,0,NULL,NULL,NULL,NULL,0,1717200005717582,1717200005717582,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"celery-id":"late","":"shop.add_late"}','d2893a4b-a16e-40f0-b903-fcae4bf19ead/celery','named:7da08461e2b4154b29d03909bbcf14b7c0af4f996f064a371c6d10dae7cba8c2',NULL,'benz9pnwkxwgyr7nftp4',0,0,NULL,NULL,1717200005713522,1717200005717582,1717200005717582,NULL,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'celery',NULL,NULL,NULL,NULL);
INSERT INTO runs VALUES (6,'8qk82bah68skvvm5e6ac','shop.add',NULL,'in-progress',1,1,2,2,1,0,NULL,NULL,NULL,NULL,0,1717200005754341,1717200005754341,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"celery-id":"repeated","":"shop.add"}','4299c1e3-1e52-4804-84fd-72a3f56914e8/celery','named:b0a26f820ca6acf8046247b9f46d9c050358d02995bcabb2ef033ed8f5a91631',NULL,'8qk82bah68skvvm5e6ac',0,0,NULL,NULL,1717200005747449,1717200005754341,1717200005754341,NULL,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'celery',NULL,NULL,NULL,NULL);
INSERT INTO runs VALUES (7,'nfzmf3ek3xwwqyry7any','shop.add',NULL,'in-progress',1,1,2,2,1,0,NULL,NULL,NULL,NULL,0,1717200005781255,1717200005781255,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"celery-id":"skipped","":"shop.add"}','9f4ea510-bd69-4af1-9d6e-dd76ca041e2c/celery','named:0b2fdaf6ba57ee68c9e5e23c9d485c869e243f45dfc8239e2e1909d3295801e2',NULL,'nfzmf3ek3xwwqyry7any',0,0,NULL,NULL,1717200005779392,1717200005781255,1717200005781255,NULL,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'celery',NULL,NULL,NULL,NULL);
INSERT INTO runs VALUES (8,'hzps0gvh5tg9tanwnqk2','shop.add_late',NULL,'in-progress',1,1,2,3,1,3,NULL,1717200015908060,NULL,NULL,0,1717200005814369,1717200005814369,0,NULL,NULL,NULL,NULL,0,'cancelling',1717200005908060,1717200015908060,'ann',NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"celery-id":"cancelled","":"shop.add_late"}','eb2808fc-1185-47c6-bc8f-708bea4b575a/celery','named:c34253bf894e79feac79a821b99bba40a5cf7a2f19cf9c203e6a78fcd7fbb3eb',NULL,'hzps0gvh5tg9tanwnqk2',0,0,NULL,NULL,1717200005810404,1717200005814369,1717200005908060,NULL,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'celery',NULL,NULL,NULL,NULL);
INSERT INTO runs VALUES (9,'9220sg1r2mw43ddtzdps','shop.add',NULL,'pending',0,0,NULL,1,0,0,1717200005914931,NULL,NULL,NULL,0,NULL,NULL,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"celery-id":"plain","":"shop.add"}','fb422947-e1bf-4be2-a5b0-bbdaaaff77f8/celery','named:63a750eab83b37ba402df69546246d9599496e1b3b1ea5b510d46c76ff443d0b',NULL,'9220sg1r2mw43ddtzdps',0,0,NULL,NULL,1717200005914931,NULL,1717200005914931,NULL,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'celery',NULL,NULL,NULL,NULL);
INSERT INTO runs VALUES (10,'87g820920vp4wf89mcv2','shop.add',NULL,'pending',0,0,NULL,1,0,0,1717200005923279,NULL,NULL,NULL,0,NULL,NULL,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"celery-id":"urgent","":"shop.add"}','2319cd10-1f44-4d22-b6dd-c2afbecf8220/urgent','named:6f4cd32942a41ffcd22971e7393105998931fe3d92b2a8e6858d3963620ebc56',NULL,'87g820920vp4wf89mcv2',0,0,NULL,NULL,1717200005923279,NULL,1717200005923279,NULL,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'urgent',NULL,NULL,NULL,NULL);
INSERT INTO runs VALUES (11,'h1sqz6eaw4b1m0ndmr81','shop.add',NULL,'pending',0,0,NULL,1,0,0,NULL,1717286400000000,1717286400000000,NULL,0,NULL,NULL,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"celery-id":"eta","":"shop.add"}','48bd0165-c345-4895-b667-9d77c8b420e3/celery','named:4d93e19c734f9f3fea1878a71d05fc8b62e7acb9e6fb557ca1e3dff4367e1973',NULL,'h1sqz6eaw4b1m0ndmr81',0,0,NULL,NULL,1717200005931379,NULL,1717200005931379,NULL,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'celery',NULL,NULL,NULL,NULL);
INSERT INTO runs VALUES (12,'41nfxrc84mp93b0w1r2v','shop.add',NULL,'pending',0,0,NULL,1,0,0,1717200005937890,NULL,NULL,NULL,0,NULL,NULL,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"celery-id":"pickled","":"shop.add"}','bb5d27ac-b497-4fbe-ada5-3af3f5b90e2d/celery','named:9e6cd692cb4051c49ec734ec3ce361afab7590a93943d93fec7215041e145df5',NULL,'41nfxrc84mp93b0w1r2v',0,0,NULL,NULL,1717200005937890,NULL,1717200005937890,NULL,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'celery',NULL,NULL,NULL,NULL);
INSERT INTO runs VALUES (13,'1agxjgdbqsqrynjmpf7c','Rechnung_pr_fen-9bb27e43',NULL,'pending',0,0,NULL,1,0,0,1717200005949154,NULL,NULL,NULL,0,NULL,NULL,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"celery-id":"unusual-name","":"Rechnung_pr_fen-9bb27e43"}','3e5389da-eac1-45bb-a8f3-49c415955296/celery','named:03a413f7112ef5055451fafc74cc5bccd8268dd43c81146ccbdcbf83a5a0bccc',NULL,'1agxjgdbqsqrynjmpf7c',0,0,NULL,NULL,1717200005949154,NULL,1717200005949154,NULL,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'celery',NULL,NULL,NULL,NULL);
INSERT INTO runs VALUES (14,'vq2sez8546wnt086kkq3','celery.chord_unlock',NULL,'pending',0,0,NULL,1,0,0,NULL,1798782850571141,1798782850571141,NULL,0,NULL,NULL,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"celery-id":"7dbba7b1-e6d0-4c20-9f28-de2af985531a","":"celery.chord_unlock"}','6322cc1e-7315-431b-b027-afe2ca40aa13/celery','named:72e80abd405496453eb48c82c38895f2ffc6c90286d0b95799e4135b24eadf5a',NULL,'vq2sez8546wnt086kkq3',0,0,NULL,NULL,1717200005969647,NULL,1717200005969647,NULL,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'celery',NULL,NULL,NULL,NULL);
INSERT INTO runs VALUES (15,'sdm9cj7snfsr93h5z14a','shop.add',NULL,'pending',0,0,NULL,1,0,0,1717200005974835,NULL,NULL,NULL,0,NULL,NULL,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"celery-id":"header-1","":"shop.add"}','42469fd8-57e8-4b23-8086-acb126a00d77/celery','named:b24add82819ad2ad4ad94a8e68d7413e3b3dd1504b9894fa803b8a75b6b6b0b4',NULL,'sdm9cj7snfsr93h5z14a',0,0,NULL,NULL,1717200005974835,NULL,1717200005974835,NULL,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'celery',NULL,NULL,NULL,NULL);
INSERT INTO runs VALUES (16,'94rt6d39c8xrx6pv0d33','shop.add',NULL,'pending',0,0,NULL,1,0,0,1717200005983438,NULL,NULL,NULL,0,NULL,NULL,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"celery-id":"header-2","":"shop.add"}','fa2a4199-1b6a-4658-b4c6-0bc3150f6dd3/celery','named:f664ec76699deaf6bea45186681117632b0bbcee3eda67e7149b0fdbdccae89a',NULL,'94rt6d39c8xrx6pv0d33',0,0,NULL,NULL,1717200005983438,NULL,1717200005983438,NULL,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'celery',NULL,NULL,NULL,NULL);
INSERT INTO runs VALUES (17,'11y2xjyx1w8dd0vh5yz2','shop.add',NULL,'cancelled',0,0,NULL,3,0,0,NULL,NULL,NULL,NULL,0,NULL,NULL,0,NULL,NULL,'root','revoked',0,'none',1717200006014357,NULL,'root','revoked',0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"celery-id":"revoked","":"shop.add"}','155cf8c2-35f3-41a5-a6da-f593059c6409/celery','named:f2640eae13a7530a96e3fb56d54866f4f8d48bbeacf2871759678e1c93557ef5',NULL,'11y2xjyx1w8dd0vh5yz2',0,0,NULL,NULL,1717200005990559,NULL,1717200006014357,1717200006014357,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'celery',NULL,NULL,NULL,NULL);
INSERT INTO runs VALUES (18,'1hz8hhavg8yc2vt8w4bq','celery.revoke',NULL,'pending',0,0,NULL,1,0,0,1717200006000683,NULL,NULL,NULL,0,NULL,NULL,0,NULL,NULL,NULL,NULL,0,'none',NULL,NULL,NULL,NULL,0,0,NULL,NULL,NULL,0,0,0,0,'{"starters":["root"]}','{"":"celery.revoke"}',NULL,'named:89fcdd6a2b5b0b8729a5fb3abf67ae06d1153495156093dbcaf0b6b540acc6c0',NULL,'1hz8hhavg8yc2vt8w4bq',0,0,NULL,NULL,1717200006000683,NULL,1717200006000683,NULL,NULL,NULL,NULL,0,1,NULL,NULL,NULL,2,NULL,'celery.bridge',NULL,10800000000,NULL,NULL);
CREATE TABLE labels (
  name TEXT NOT NULL,
  value TEXT NOT NULL,
  run INTEGER NOT NULL,
  PRIMARY KEY (name, value, run)
) STRICT, WITHOUT ROWID;
INSERT INTO labels VALUES ('=queue','celery.bridge',1);
INSERT INTO labels VALUES ('celery-id','7dbba7b1-e6d0-4c20-9f28-de2af985531a',14);
INSERT INTO labels VALUES ('celery-id','broken',2);
INSERT INTO labels VALUES ('celery-id','cancelled',8);
INSERT INTO labels VALUES ('celery-id','eta',11);
INSERT INTO labels VALUES ('celery-id','header-1',15);
INSERT INTO labels VALUES ('celery-id','header-2',16);
INSERT INTO labels VALUES ('celery-id','late',5);
INSERT INTO labels VALUES ('celery-id','pickled',12);
INSERT INTO labels VALUES ('celery-id','plain',9);
INSERT INTO labels VALUES ('celery-id','repeated',6);
INSERT INTO labels VALUES ('celery-id','retried',3);
INSERT INTO labels VALUES ('celery-id','retried',4);
INSERT INTO labels VALUES ('celery-id','revoked',17);
INSERT INTO labels VALUES ('celery-id','skipped',7);
INSERT INTO labels VALUES ('celery-id','unusual-name',13);
INSERT INTO labels VALUES ('celery-id','urgent',10);
INSERT INTO labels VALUES ('celery-retry','1',4);
INSERT INTO labels VALUES ('schedule','beat.shop.pulse',1);
INSERT INTO labels VALUES ('scheduled-at','2024-06-01T00:00:05.392Z',1);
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
INSERT INTO journal VALUES (1,1,1,1717200005392826,'run.started','pending',NULL,'beat.shop.pulse',NULL,NULL,'{"is_due":true}',1346005473,NULL);
INSERT INTO journal VALUES (2,2,1,1717200005546735,'run.started','pending',NULL,'shop.add',NULL,NULL,'{"args":"(1, ''broken'', ''failed'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAiYnJva2VuIiwgImZhaWxlZCJdLCB7fSwgeyJjYWxsYmFja3MiOiBudWxsLCAiZXJyYmFja3MiOiBudWxsLCAiY2hhaW4iOiBbeyJ0YXNrIjogInNob3AuYWRkIiwgImFyZ3MiOiBbImFmdGVyIGJyb2tlbiJdLCAia3dhcmdzIjoge30sICJvcHRpb25zIjogeyJ0YXNrX2lkIjogImFmdGVyLWJyb2tlbiIsICJyZXBseV90byI6ICJmMTRlYTE0MS0wMjYxLTM2NGQtYjRkYS0zY2UwZTQyMmRiNDUifSwgInN1YnRhc2tfdHlwZSI6IG51bGwsICJpbW11dGFibGUiOiBmYWxzZX1dLCAiY2hvcmQiOiBudWxsfV0=\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"broken\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"broken\", \"parent_id\": null, \"argsrepr\": \"(1, ''broken'', ''failed'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29375@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"broken\", \"reply_to\": \"f14ea141-0261-364d-b4da-3ce0e422db45\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"38972af9-8795-4594-aa9e-b76cb1795443\", \"osp_key\": \"38972af9-8795-4594-aa9e-b76cb1795443\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',1959124966,NULL);
INSERT INTO journal VALUES (3,2,2,1717200005560653,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":2,"code":"da5f6bdb2bb1","format":3}',3091041022,NULL);
INSERT INTO journal VALUES (4,2,3,1717200005570183,'step.started',NULL,'1','shop.add','79cda126af7fafc91ad5ba62049771ae00000483dce9e7dfa89444a2aff1f4dbd8a74da~c95a3b12/3fdaf8b1@(args kwargs message after=',NULL,NULL,2856640190,NULL);
INSERT INTO journal VALUES (5,2,4,1717200005618660,'step.completed',NULL,'1','shop.add','79cda126af7fafc91ad5ba62049771ae00000483dce9e7dfa89444a2aff1f4dbd8a74da~c95a3b12/3fdaf8b1@(args kwargs message after=',1717200005572007,'{"state":"FAILURE","text":"no answer","error":"ConnectionError","traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ep4p_h_7/site-packages/celery/app/trace.py\", line 564, in trace_task\n    R = retval = fun(*args, **kwargs)\n                 ^^^^^^^^^^^^^^^^^^^^\n  File \"/tmp/release-ep4p_h_7/site-packages/celery/app/trace.py\", line 883, in __protected_call__\n    return self.run(*args, **kwargs)\n           ^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"/tmp/release-ep4p_h_7/programs/fifth_release/celery_app.py\", line 42, in _add\n    raise ConnectionError(\"no answer\")\nConnectionError: no answer\n","run":"s8n2314j7s5nf4zn6xz1"}',3102028401,NULL);
INSERT INTO journal VALUES (6,2,5,1717200005627279,'run.failed','failed',NULL,NULL,NULL,NULL,'{"type":"ConnectionError","message":"no answer","traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ep4p_h_7/site-packages/celery/app/trace.py\", line 564, in trace_task\n    R = retval = fun(*args, **kwargs)\n                 ^^^^^^^^^^^^^^^^^^^^\n  File \"/tmp/release-ep4p_h_7/site-packages/celery/app/trace.py\", line 883, in __protected_call__\n    return self.run(*args, **kwargs)\n           ^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"/tmp/release-ep4p_h_7/programs/fifth_release/celery_app.py\", line 42, in _add\n    raise ConnectionError(\"no answer\")\nConnectionError: no answer\n\n\nThe above exception was the direct cause of the following exception:\n\nTraceback (most recent call last):\n  File \"/tmp/release-ep4p_h_7/site-packages/celery/exceptions.py\", line 112, in reraise\n    raise value\nConnectionError: no answer"}',1931665570,NULL);
INSERT INTO journal VALUES (7,3,1,1717200005635120,'run.started','pending',NULL,'shop.add',NULL,NULL,'{"args":"(1, ''retried'', ''retry'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAicmV0cmllZCIsICJyZXRyeSJdLCB7fSwgeyJjYWxsYmFja3MiOiBudWxsLCAiZXJyYmFja3MiOiBudWxsLCAiY2hhaW4iOiBbeyJ0YXNrIjogInNob3AuYWRkIiwgImFyZ3MiOiBbImFmdGVyIHJldHJpZWQiXSwgImt3YXJncyI6IHt9LCAib3B0aW9ucyI6IHsidGFza19pZCI6ICJhZnRlci1yZXRyaWVkIiwgInJlcGx5X3RvIjogImYxNGVhMTQxLTAyNjEtMzY0ZC1iNGRhLTNjZTBlNDIyZGI0NSJ9LCAic3VidGFza190eXBlIjogbnVsbCwgImltbXV0YWJsZSI6IGZhbHNlfV0sICJjaG9yZCI6IG51bGx9XQ==\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"retried\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"retried\", \"parent_id\": null, \"argsrepr\": \"(1, ''retried'', ''retry'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29375@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"retried\", \"reply_to\": \"f14ea141-0261-364d-b4da-3ce0e422db45\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"a6667328-44cc-4ea2-897a-5c1d5c70e8fc\", \"osp_key\": \"a6667328-44cc-4ea2-897a-5c1d5c70e8fc\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',3176088249,NULL);
INSERT INTO journal VALUES (8,3,2,1717200005637802,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":2,"code":"da5f6bdb2bb1","format":3}',4208938715,NULL);
INSERT INTO journal VALUES (9,3,3,1717200005641761,'step.started',NULL,'1','shop.add','f6a1791f0ce648ef1ad5be8c86c771ae00000483dce9e7dfa89444a2aff1f4dbd57e989~c95a3b12/3fdaf8b1@(args kwargs message after=',NULL,NULL,2077476876,NULL);
INSERT INTO journal VALUES (10,4,1,1717200005681078,'run.started','pending',NULL,'shop.add',NULL,NULL,'{"args":"(1, ''retried'', ''retry'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAicmV0cmllZCIsICJyZXRyeSJdLCB7fSwgeyJjYWxsYmFja3MiOiBudWxsLCAiZXJyYmFja3MiOiBudWxsLCAiY2hhaW4iOiBbeyJ0YXNrIjogInNob3AuYWRkIiwgImFyZ3MiOiBbImFmdGVyIHJldHJpZWQiXSwgImt3YXJncyI6IHt9LCAib3B0aW9ucyI6IHsidGFza19pZCI6ICJhZnRlci1yZXRyaWVkIiwgInJlcGx5X3RvIjogImYxNGVhMTQxLTAyNjEtMzY0ZC1iNGRhLTNjZTBlNDIyZGI0NSJ9LCAic3VidGFza190eXBlIjogbnVsbCwgImltbXV0YWJsZSI6IGZhbHNlfV0sICJjaG9yZCI6IG51bGx9XQ==\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"retried\", \"shadow\": null, \"eta\": \"2024-06-02T00:00:00+00:00\", \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 1, \"timelimit\": [null, null], \"root_id\": \"retried\", \"parent_id\": \"retried\", \"argsrepr\": \"(1, ''retried'', ''retry'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29375@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"retried\", \"reply_to\": \"f14ea141-0261-364d-b4da-3ce0e422db45\", \"origin\": \"gen29375@somewhere\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"7f7b2e85-67d0-4bbb-af88-d29891d387c3\", \"osp_key\": \"7f7b2e85-67d0-4bbb-af88-d29891d387c3\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',2832550576,NULL);
INSERT INTO journal VALUES (11,3,4,1717200005696304,'step.completed',NULL,'1','shop.add','f6a1791f0ce648ef1ad5be8c86c771ae00000483dce9e7dfa89444a2aff1f4dbd57e989~c95a3b12/3fdaf8b1@(args kwargs message after=',1717200005644842,'"Celery reports RETRY: Retry at 2024-06-02 00:00:00+00:00"',2771175234,NULL);
INSERT INTO journal VALUES (12,3,5,1717200005696304,'run.completed','completed',NULL,NULL,NULL,NULL,'"RETRY: Retry at 2024-06-02 00:00:00+00:00"',1284109663,NULL);
INSERT INTO journal VALUES (13,5,1,1717200005713522,'run.started','pending',NULL,'shop.add_late',NULL,NULL,'{"args":"(1, ''late'', ''in flight'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAibGF0ZSIsICJpbiBmbGlnaHQiXSwge30sIHsiY2FsbGJhY2tzIjogbnVsbCwgImVycmJhY2tzIjogbnVsbCwgImNoYWluIjogW3sidGFzayI6ICJzaG9wLmFkZCIsICJhcmdzIjogWyJhZnRlciBsYXRlIl0sICJrd2FyZ3MiOiB7fSwgIm9wdGlvbnMiOiB7InRhc2tfaWQiOiAiYWZ0ZXItbGF0ZSIsICJyZXBseV90byI6ICJmMTRlYTE0MS0wMjYxLTM2NGQtYjRkYS0zY2UwZTQyMmRiNDUifSwgInN1YnRhc2tfdHlwZSI6IG51bGwsICJpbW11dGFibGUiOiBmYWxzZX1dLCAiY2hvcmQiOiBudWxsfV0=\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add_late\", \"id\": \"late\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"late\", \"parent_id\": null, \"argsrepr\": \"(1, ''late'', ''in flight'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29375@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"late\", \"reply_to\": \"f14ea141-0261-364d-b4da-3ce0e422db45\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"d2893a4b-a16e-40f0-b903-fcae4bf19ead\", \"osp_key\": \"d2893a4b-a16e-40f0-b903-fcae4bf19ead\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',2617114216,NULL);
INSERT INTO journal VALUES (14,5,2,1717200005717582,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":2,"code":"da5f6bdb2bb1","format":3}',1766992518,NULL);
INSERT INTO journal VALUES (15,6,1,1717200005747449,'run.started','pending',NULL,'shop.add',NULL,NULL,'{"args":"(1, ''repeated'', ''in flight'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAicmVwZWF0ZWQiLCAiaW4gZmxpZ2h0Il0sIHt9LCB7ImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IG51bGwsICJjaGFpbiI6IFt7InRhc2siOiAic2hvcC5hZGQiLCAiYXJncyI6IFsiYWZ0ZXIgcmVwZWF0ZWQiXSwgImt3YXJncyI6IHt9LCAib3B0aW9ucyI6IHsidGFza19pZCI6ICJhZnRlci1yZXBlYXRlZCIsICJyZXBseV90byI6ICJmMTRlYTE0MS0wMjYxLTM2NGQtYjRkYS0zY2UwZTQyMmRiNDUifSwgInN1YnRhc2tfdHlwZSI6IG51bGwsICJpbW11dGFibGUiOiBmYWxzZX1dLCAiY2hvcmQiOiBudWxsfV0=\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"repeated\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"repeated\", \"parent_id\": null, \"argsrepr\": \"(1, ''repeated'', ''in flight'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29375@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"repeated\", \"reply_to\": \"f14ea141-0261-364d-b4da-3ce0e422db45\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"4299c1e3-1e52-4804-84fd-72a3f56914e8\", \"osp_key\": \"4299c1e3-1e52-4804-84fd-72a3f56914e8\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',3404329126,NULL);
INSERT INTO journal VALUES (16,6,2,1717200005754341,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":2,"code":"da5f6bdb2bb1","format":3}',3125884487,NULL);
INSERT INTO journal VALUES (17,6,3,1717200005761698,'step.started',NULL,'1','shop.add','d14444820e17aa891ad5be7f5b5771ae00000483dce9e7dfa89444a2aff1f4dbdd84b74~c95a3b12/3fdaf8b1@(args kwargs message after=',NULL,NULL,1642619178,NULL);
INSERT INTO journal VALUES (18,7,1,1717200005779392,'run.started','pending',NULL,'shop.add',NULL,NULL,'{"args":"(1, ''skipped'', ''in flight'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAic2tpcHBlZCIsICJpbiBmbGlnaHQiXSwge30sIHsiY2FsbGJhY2tzIjogbnVsbCwgImVycmJhY2tzIjogbnVsbCwgImNoYWluIjogW3sidGFzayI6ICJzaG9wLmFkZCIsICJhcmdzIjogWyJhZnRlciBza2lwcGVkIl0sICJrd2FyZ3MiOiB7fSwgIm9wdGlvbnMiOiB7InRhc2tfaWQiOiAiYWZ0ZXItc2tpcHBlZCIsICJyZXBseV90byI6ICJmMTRlYTE0MS0wMjYxLTM2NGQtYjRkYS0zY2UwZTQyMmRiNDUifSwgInN1YnRhc2tfdHlwZSI6IG51bGwsICJpbW11dGFibGUiOiBmYWxzZX1dLCAiY2hvcmQiOiBudWxsfV0=\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"skipped\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"skipped\", \"parent_id\": null, \"argsrepr\": \"(1, ''skipped'', ''in flight'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29375@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"skipped\", \"reply_to\": \"f14ea141-0261-364d-b4da-3ce0e422db45\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"9f4ea510-bd69-4af1-9d6e-dd76ca041e2c\", \"osp_key\": \"9f4ea510-bd69-4af1-9d6e-dd76ca041e2c\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',2452992373,NULL);
INSERT INTO journal VALUES (19,7,2,1717200005781255,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":2,"code":"da5f6bdb2bb1","format":3}',2550812883,NULL);
INSERT INTO journal VALUES (20,7,3,1717200005785547,'step.started',NULL,'1','shop.add','2a2de716ed9e273a1ad5b95fb05771ae00000483dce9e7dfa89444a2aff1f4dbdf32ca6~c95a3b12/3fdaf8b1@(args kwargs message after=',NULL,NULL,1990076142,NULL);
INSERT INTO journal VALUES (21,8,1,1717200005810404,'run.started','pending',NULL,'shop.add_late',NULL,NULL,'{"args":"(1, ''cancelled'', ''in flight'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAiY2FuY2VsbGVkIiwgImluIGZsaWdodCJdLCB7fSwgeyJjYWxsYmFja3MiOiBudWxsLCAiZXJyYmFja3MiOiBudWxsLCAiY2hhaW4iOiBbeyJ0YXNrIjogInNob3AuYWRkIiwgImFyZ3MiOiBbImFmdGVyIGNhbmNlbGxlZCJdLCAia3dhcmdzIjoge30sICJvcHRpb25zIjogeyJ0YXNrX2lkIjogImFmdGVyLWNhbmNlbGxlZCIsICJyZXBseV90byI6ICJmMTRlYTE0MS0wMjYxLTM2NGQtYjRkYS0zY2UwZTQyMmRiNDUifSwgInN1YnRhc2tfdHlwZSI6IG51bGwsICJpbW11dGFibGUiOiBmYWxzZX1dLCAiY2hvcmQiOiBudWxsfV0=\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add_late\", \"id\": \"cancelled\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"cancelled\", \"parent_id\": null, \"argsrepr\": \"(1, ''cancelled'', ''in flight'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29375@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"cancelled\", \"reply_to\": \"f14ea141-0261-364d-b4da-3ce0e422db45\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"eb2808fc-1185-47c6-bc8f-708bea4b575a\", \"osp_key\": \"eb2808fc-1185-47c6-bc8f-708bea4b575a\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',3749475377,NULL);
INSERT INTO journal VALUES (22,8,2,1717200005814369,'run.claimed','in-progress',NULL,NULL,NULL,NULL,'{"attempt":1,"epoch":1,"worker":2,"code":"da5f6bdb2bb1","format":3}',1108656460,NULL);
INSERT INTO journal VALUES (23,8,3,1717200005908060,'run.cancelling',NULL,NULL,NULL,NULL,NULL,'{"by":"ann","reason":null,"deadline":"2024-06-01T00:00:15.908Z"}',2817029636,NULL);
INSERT INTO journal VALUES (24,9,1,1717200005914931,'run.started','pending',NULL,'shop.add',NULL,NULL,'{"args":"(1, ''plain'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAicGxhaW4iXSwge30sIHsiY2FsbGJhY2tzIjogbnVsbCwgImVycmJhY2tzIjogbnVsbCwgImNoYWluIjogbnVsbCwgImNob3JkIjogbnVsbH1d\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"plain\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"plain\", \"parent_id\": null, \"argsrepr\": \"(1, ''plain'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29375@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"plain\", \"reply_to\": \"f14ea141-0261-364d-b4da-3ce0e422db45\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"fb422947-e1bf-4be2-a5b0-bbdaaaff77f8\", \"osp_key\": \"fb422947-e1bf-4be2-a5b0-bbdaaaff77f8\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',3638599456,NULL);
INSERT INTO journal VALUES (25,10,1,1717200005923279,'run.started','pending',NULL,'shop.add',NULL,NULL,'{"args":"(1, ''urgent'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAidXJnZW50Il0sIHt9LCB7ImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IG51bGwsICJjaGFpbiI6IG51bGwsICJjaG9yZCI6IG51bGx9XQ==\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"urgent\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"urgent\", \"parent_id\": null, \"argsrepr\": \"(1, ''urgent'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29375@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"urgent\", \"reply_to\": \"f14ea141-0261-364d-b4da-3ce0e422db45\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"urgent\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"2319cd10-1f44-4d22-b6dd-c2afbecf8220\", \"osp_key\": \"2319cd10-1f44-4d22-b6dd-c2afbecf8220\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',3009787976,NULL);
INSERT INTO journal VALUES (26,11,1,1717200005931379,'run.started','pending',NULL,'shop.add',NULL,NULL,'{"args":"(1, ''eta'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAiZXRhIl0sIHt9LCB7ImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IG51bGwsICJjaGFpbiI6IG51bGwsICJjaG9yZCI6IG51bGx9XQ==\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"eta\", \"shadow\": null, \"eta\": \"2024-06-02T00:00:00+00:00\", \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"eta\", \"parent_id\": null, \"argsrepr\": \"(1, ''eta'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29375@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"eta\", \"reply_to\": \"f14ea141-0261-364d-b4da-3ce0e422db45\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"48bd0165-c345-4895-b667-9d77c8b420e3\", \"osp_key\": \"48bd0165-c345-4895-b667-9d77c8b420e3\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',148168502,NULL);
INSERT INTO journal VALUES (27,12,1,1717200005937890,'run.started','pending',NULL,'shop.add',NULL,NULL,'{"args":"(Decimal(''1.10''), ''pickled'')","kwargs":"{}","message":"{\"body\": \"gASVYQAAAAAAAACMB2RlY2ltYWyUjAdEZWNpbWFslJOUjAQxLjEwlIWUUpSMB3BpY2tsZWSUhpR9lH2UKIwJY2FsbGJhY2tzlE6MCGVycmJhY2tzlE6MBWNoYWlulE6MBWNob3JklE51h5Qu\", \"content-encoding\": \"binary\", \"content-type\": \"application/x-python-serialize\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"pickled\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"pickled\", \"parent_id\": null, \"argsrepr\": \"(Decimal(''1.10''), ''pickled'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29375@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"pickled\", \"reply_to\": \"f14ea141-0261-364d-b4da-3ce0e422db45\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"bb5d27ac-b497-4fbe-ada5-3af3f5b90e2d\", \"osp_key\": \"bb5d27ac-b497-4fbe-ada5-3af3f5b90e2d\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',1447542556,NULL);
INSERT INTO journal VALUES (28,13,1,1717200005949154,'run.started','pending',NULL,'Rechnung_pr_fen-9bb27e43',NULL,NULL,'{"args":"(1, ''unusual-name'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAidW51c3VhbC1uYW1lIl0sIHt9LCB7ImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IG51bGwsICJjaGFpbiI6IG51bGwsICJjaG9yZCI6IG51bGx9XQ==\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"Rechnung pr\\u00fcfen\", \"id\": \"unusual-name\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"unusual-name\", \"parent_id\": null, \"argsrepr\": \"(1, ''unusual-name'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29375@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"unusual-name\", \"reply_to\": \"f14ea141-0261-364d-b4da-3ce0e422db45\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"3e5389da-eac1-45bb-a8f3-49c415955296\", \"osp_key\": \"3e5389da-eac1-45bb-a8f3-49c415955296\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',803721594,NULL);
INSERT INTO journal VALUES (29,14,1,1717200005969647,'run.started','pending',NULL,'celery.chord_unlock',NULL,NULL,'{"args":"(''61a94512-186b-47c0-8f29-1e35fafc918e'', {''task'': ''shop.total'', ''args'': (), ''kwargs'': {}, ''options'': {''task_id'': ''total'', ''reply_to'': ''7b2a381d-c536-3a8d-aed2-41ebc8cd91f7'', ''group_id'': ''61a94512-186b-47c0-8f29-1e35fafc918e''}, ''subtask_type'': None, ''immutable'': False})","kwargs":"{''interval'': None, ''max_retries'': None, ''result'': [((...), None), ((...), None)], ''_chord_unlock_exchange_type'': ''direct''}","message":"{\"body\": \"W1siNjFhOTQ1MTItMTg2Yi00N2MwLThmMjktMWUzNWZhZmM5MThlIiwgeyJ0YXNrIjogInNob3AudG90YWwiLCAiYXJncyI6IFtdLCAia3dhcmdzIjoge30sICJvcHRpb25zIjogeyJ0YXNrX2lkIjogInRvdGFsIiwgInJlcGx5X3RvIjogIjdiMmEzODFkLWM1MzYtM2E4ZC1hZWQyLTQxZWJjOGNkOTFmNyIsICJncm91cF9pZCI6ICI2MWE5NDUxMi0xODZiLTQ3YzAtOGYyOS0xZTM1ZmFmYzkxOGUifSwgInN1YnRhc2tfdHlwZSI6IG51bGwsICJpbW11dGFibGUiOiBmYWxzZX1dLCB7ImludGVydmFsIjogbnVsbCwgIm1heF9yZXRyaWVzIjogbnVsbCwgInJlc3VsdCI6IFtbWyJoZWFkZXItMSIsIG51bGxdLCBudWxsXSwgW1siaGVhZGVyLTIiLCBudWxsXSwgbnVsbF1dLCAiX2Nob3JkX3VubG9ja19leGNoYW5nZV90eXBlIjogImRpcmVjdCJ9LCB7ImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IG51bGwsICJjaGFpbiI6IG51bGwsICJjaG9yZCI6IG51bGx9XQ==\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"celery.chord_unlock\", \"id\": \"7dbba7b1-e6d0-4c20-9f28-de2af985531a\", \"shadow\": null, \"eta\": \"2027-01-01T05:54:10.571141+00:00\", \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"7dbba7b1-e6d0-4c20-9f28-de2af985531a\", \"parent_id\": null, \"argsrepr\": \"(''61a94512-186b-47c0-8f29-1e35fafc918e'', {''task'': ''shop.total'', ''args'': (), ''kwargs'': {}, ''options'': {''task_id'': ''total'', ''reply_to'': ''7b2a381d-c536-3a8d-aed2-41ebc8cd91f7'', ''group_id'': ''61a94512-186b-47c0-8f29-1e35fafc918e''}, ''subtask_type'': None, ''immutable'': False})\", \"kwargsrepr\": \"{''interval'': None, ''max_retries'': None, ''result'': [((...), None), ((...), None)], ''_chord_unlock_exchange_type'': ''direct''}\", \"origin\": \"gen29375@somewhere\", \"ignore_result\": true, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"7dbba7b1-e6d0-4c20-9f28-de2af985531a\", \"reply_to\": \"7b2a381d-c536-3a8d-aed2-41ebc8cd91f7\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"6322cc1e-7315-431b-b027-afe2ca40aa13\", \"osp_key\": \"6322cc1e-7315-431b-b027-afe2ca40aa13\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',4124871416,NULL);
INSERT INTO journal VALUES (30,15,1,1717200005974835,'run.started','pending',NULL,'shop.add',NULL,NULL,'{"args":"(1, ''header'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAiaGVhZGVyIl0sIHt9LCB7ImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IG51bGwsICJjaGFpbiI6IG51bGwsICJjaG9yZCI6IHsidGFzayI6ICJzaG9wLnRvdGFsIiwgImFyZ3MiOiBbXSwgImt3YXJncyI6IHt9LCAib3B0aW9ucyI6IHsidGFza19pZCI6ICJ0b3RhbCIsICJyZXBseV90byI6ICI3YjJhMzgxZC1jNTM2LTNhOGQtYWVkMi00MWViYzhjZDkxZjciLCAiZ3JvdXBfaWQiOiAiNjFhOTQ1MTItMTg2Yi00N2MwLThmMjktMWUzNWZhZmM5MThlIn0sICJzdWJ0YXNrX3R5cGUiOiBudWxsLCAiaW1tdXRhYmxlIjogZmFsc2V9fV0=\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"header-1\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": \"61a94512-186b-47c0-8f29-1e35fafc918e\", \"group_index\": 0, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"header-1\", \"parent_id\": null, \"argsrepr\": \"(1, ''header'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29375@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"header-1\", \"reply_to\": \"7b2a381d-c536-3a8d-aed2-41ebc8cd91f7\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"42469fd8-57e8-4b23-8086-acb126a00d77\", \"osp_key\": \"42469fd8-57e8-4b23-8086-acb126a00d77\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',4206802320,NULL);
INSERT INTO journal VALUES (31,16,1,1717200005983438,'run.started','pending',NULL,'shop.add',NULL,NULL,'{"args":"(2, ''header'')","kwargs":"{}","message":"{\"body\": \"W1syLCAiaGVhZGVyIl0sIHt9LCB7ImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IG51bGwsICJjaGFpbiI6IG51bGwsICJjaG9yZCI6IHsidGFzayI6ICJzaG9wLnRvdGFsIiwgImFyZ3MiOiBbXSwgImt3YXJncyI6IHt9LCAib3B0aW9ucyI6IHsidGFza19pZCI6ICJ0b3RhbCIsICJyZXBseV90byI6ICI3YjJhMzgxZC1jNTM2LTNhOGQtYWVkMi00MWViYzhjZDkxZjciLCAiZ3JvdXBfaWQiOiAiNjFhOTQ1MTItMTg2Yi00N2MwLThmMjktMWUzNWZhZmM5MThlIn0sICJzdWJ0YXNrX3R5cGUiOiBudWxsLCAiaW1tdXRhYmxlIjogZmFsc2V9fV0=\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"header-2\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": \"61a94512-186b-47c0-8f29-1e35fafc918e\", \"group_index\": 1, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"header-2\", \"parent_id\": null, \"argsrepr\": \"(2, ''header'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29375@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"header-2\", \"reply_to\": \"7b2a381d-c536-3a8d-aed2-41ebc8cd91f7\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"fa2a4199-1b6a-4658-b4c6-0bc3150f6dd3\", \"osp_key\": \"fa2a4199-1b6a-4658-b4c6-0bc3150f6dd3\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',2257632832,NULL);
INSERT INTO journal VALUES (32,17,1,1717200005990559,'run.started','pending',NULL,'shop.add',NULL,NULL,'{"args":"(1, ''revoked'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAicmV2b2tlZCJdLCB7fSwgeyJjYWxsYmFja3MiOiBudWxsLCAiZXJyYmFja3MiOiBudWxsLCAiY2hhaW4iOiBudWxsLCAiY2hvcmQiOiBudWxsfV0=\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"revoked\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"revoked\", \"parent_id\": null, \"argsrepr\": \"(1, ''revoked'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29375@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"revoked\", \"reply_to\": \"f14ea141-0261-364d-b4da-3ce0e422db45\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"155cf8c2-35f3-41a5-a6da-f593059c6409\", \"osp_key\": \"155cf8c2-35f3-41a5-a6da-f593059c6409\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',3732262251,NULL);
INSERT INTO journal VALUES (33,18,1,1717200006000683,'run.started','pending',NULL,'celery.revoke',NULL,NULL,'{"args":"","kwargs":"{''task_id'': ''revoked'', ''terminate'': False, ''signal'': ''SIGTERM''}","message":"{\"method\": \"revoke\", \"arguments\": {\"task_id\": \"revoked\", \"terminate\": false, \"signal\": \"SIGTERM\"}, \"destination\": null, \"pattern\": null, \"matcher\": null, \"reply_to\": null}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ',2750530333,NULL);
INSERT INTO journal VALUES (34,17,2,1717200006009638,'run.paused',NULL,NULL,NULL,NULL,NULL,'{"by":"root","reason":"revoked"}',2611558284,NULL);
INSERT INTO journal VALUES (35,17,3,1717200006014357,'run.cancelled','cancelled',NULL,NULL,NULL,NULL,'{"by":"root","reason":"revoked"}',2611231382,NULL);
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
  at_sign TEXT NOT NULL DEFAULT 'group' CHECK (at_sign = 'group' OR at_sign = 'person' OR at_sign = 'either'),
  CHECK ((status = 'open') = (closed_at IS NULL)),
  CHECK ((kind = 'message') = (topic IS NOT NULL))
) STRICT;
CREATE TABLE inboxes (
  name TEXT NOT NULL,
  workflow TEXT NOT NULL,
  kind TEXT NOT NULL,
  request INTEGER NOT NULL,
  PRIMARY KEY (name, workflow, kind, request)
) STRICT, WITHOUT ROWID;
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
INSERT INTO logs VALUES (1,2,1717200005626729,'error','attempt 1 failed: ConnectionError: no answer',1,NULL,'{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ep4p_h_7/site-packages/celery/exceptions.py\", line 112, in reraise\n    raise value\nConnectionError: no answer"}',NULL);
CREATE TABLE parts (
  run INTEGER NOT NULL,
  number INTEGER NOT NULL,
  position TEXT NOT NULL,
  name TEXT NOT NULL,
  attempt INTEGER NOT NULL,
  sent_before INTEGER NOT NULL,
  data TEXT,
  chapter INTEGER,
  event INTEGER,
  PRIMARY KEY (run, number)
) STRICT;
CREATE TABLE kept_parts (
  run INTEGER NOT NULL,
  number INTEGER NOT NULL,
  size INTEGER NOT NULL,
  data TEXT NOT NULL,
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
  workflows TEXT NOT NULL,
  accepts TEXT,
  abandoned_threads INTEGER,
  stopped_at INTEGER,
  limits TEXT,
  format INTEGER NOT NULL DEFAULT 1,
  queues TEXT
) STRICT;
INSERT INTO workers VALUES (1,'1hz8hh5jqpzs3n4ktzs5','somewhere:29375','alive',1717200000599749,1717200000599749,'{}','{" pauses":"566657372b4cb917ecafc5aeff3e5da1c634fb103a1e7f8b3b269445dbcbb2c6"}',0,NULL,'{}',3,'["default"]');
INSERT INTO workers VALUES (2,'1hz8hh88cjn9wq03t3kw','somewhere:29467','alive',1717200003377072,1717200003377072,'{"Rechnung_pr_fen-9bb27e43":"da5f6bdb2bb1","beat.shop.pulse":"2421943cc86f","celery.accumulate":"da5f6bdb2bb1","celery.backend_cleanup":"da5f6bdb2bb1","celery.cancelled":"21f2428aa5ca","celery.chain":"da5f6bdb2bb1","celery.chord":"da5f6bdb2bb1","celery.chord_unlock":"da5f6bdb2bb1","celery.chunks":"da5f6bdb2bb1","celery.group":"da5f6bdb2bb1","celery.map":"da5f6bdb2bb1","celery.revoke":"f1dde8b42102","celery.starmap":"da5f6bdb2bb1","shop.add":"da5f6bdb2bb1","shop.add_late":"da5f6bdb2bb1","shop.total":"da5f6bdb2bb1"}','{"Rechnung_pr_fen-9bb27e43":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"beat.shop.pulse":["2421943cc86f","2421943cc86f/0875a2e5",null,"celery.bridge",true,["every 2","UTC"],true,"osprotocol.celery._beat",""],"celery.accumulate":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"celery.backend_cleanup":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"celery.cancelled":["21f2428aa5ca","21f2428aa5ca/fdf5c452",null,"celery.bridge",true,null,true,"osprotocol.celery._bridge",""],"celery.chain":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"celery.chord":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"celery.chord_unlock":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"celery.chunks":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"celery.group":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"celery.map":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"celery.revoke":["f1dde8b42102","f1dde8b42102/7145b48c",null,"celery.bridge",true,null,true,"osprotocol.celery._bridge",""],"celery.starmap":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"shop.add":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"shop.add_late":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"shop.total":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""]," pauses":"566657372b4cb917ecafc5aeff3e5da1c634fb103a1e7f8b3b269445dbcbb2c6"}',0,NULL,'{}',3,'["celery","celery.bridge","urgent"]');
CREATE TABLE deleted_starts (
  line TEXT NOT NULL,
  at INTEGER NOT NULL,
  expires_at INTEGER NOT NULL
) STRICT;
CREATE TABLE joined_keys (
  workflow TEXT NOT NULL,
  idempotency_key TEXT NOT NULL,
  input_digest TEXT NOT NULL,
  run INTEGER NOT NULL,
  PRIMARY KEY (workflow, idempotency_key)
) STRICT, WITHOUT ROWID;
CREATE TABLE ended_runs (
  workflow TEXT NOT NULL,
  status TEXT NOT NULL,
  continued INTEGER NOT NULL CHECK (continued BETWEEN 0 AND 1),
  bucket INTEGER NOT NULL,
  runs INTEGER NOT NULL,
  timed INTEGER NOT NULL,
  timed_ms INTEGER NOT NULL,
  PRIMARY KEY (workflow, status, continued, bucket)
) STRICT, WITHOUT ROWID;
INSERT INTO ended_runs VALUES ('shop.add','cancelled',0,0,1,1,0);
INSERT INTO ended_runs VALUES ('shop.add','completed',0,3,1,1,59);
INSERT INTO ended_runs VALUES ('shop.add','failed',0,3,1,1,67);
CREATE TABLE messages (
  key INTEGER PRIMARY KEY,
  sent_as TEXT UNIQUE,
  topic TEXT NOT NULL,
  value TEXT NOT NULL,
  by TEXT NOT NULL,
  at INTEGER NOT NULL,
  event INTEGER NOT NULL,
  is_shared INTEGER,
  answer TEXT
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
  set_by TEXT,
  skipped_in_a_row INTEGER NOT NULL DEFAULT 0,
  error TEXT
) STRICT;
INSERT INTO schedules VALUES ('beat.shop.pulse','beat.shop.pulse','every 2','UTC','{}','{"timeout":null,"retry":null,"cancel":null,"labels":{},"idempotencyKey":null,"startAt":null,"limit":null,"headStartMs":0,"budget":null}','skip',1717200003392000,1717200005392826,NULL,'zww69b9134yh61hs2g04',0,NULL,0,1717200005418298,'ann',1717200003392661,'schedule:declared',0,NULL);
CREATE TABLE deleted_ticks (
  schedule TEXT NOT NULL,
  first_at INTEGER NOT NULL,
  last_at INTEGER NOT NULL,
  step INTEGER NOT NULL CHECK (step > 0),
  PRIMARY KEY (schedule, last_at, first_at)
) STRICT, WITHOUT ROWID;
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
  subject TEXT,
  workflows TEXT
) STRICT;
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
INSERT INTO audit VALUES (1,1717200000609385,'ann','local','workflow.pause',NULL,NULL,'{"workflow":"beat.shop.pulse"}','5e556a3ac57375f427cac82ad42dfb3c4dc3047b0d8a2e0f0656ba7e7b1a8a74');
INSERT INTO audit VALUES (2,1717200003392661,'schedule:declared','local','schedule.set',NULL,NULL,'{"schedule":"beat.shop.pulse","workflow":"beat.shop.pulse","rule":"every 2"}','8bf3fa551a01861b3889e25cad84b5acd205b948246ea105a80ff84d515e8a86');
INSERT INTO audit VALUES (3,1717200005418298,'ann','local','schedule.pause',NULL,NULL,'{"schedule":"beat.shop.pulse"}','7d628aeb101ae5eb023862a94a81c240577a03234b68dc97ab5e901ad9a6e8ad');
INSERT INTO audit VALUES (4,1717200005908060,'ann','local','run.cancel','hzps0gvh5tg9tanwnqk2',NULL,'{}','6d74a08e1205c4bd304f30efd2cc9c4bcbca1dea8329943e7b2a1597be4b23d5');
INSERT INTO audit VALUES (5,1717200006009638,'root','local','run.pause','11y2xjyx1w8dd0vh5yz2',NULL,'{"textDigest":"96ffe7bf8e641573d55cd42fbf0ae33a0e1fbd5fa6e511d8cbd8111a9bd6119c"}','d1e4fcaa1eaf6e4afdc27299bbd6bfa1696ee72549a0dbc5d967dd4f898a1abd');
INSERT INTO audit VALUES (6,1717200006014357,'root','local','run.cancel','11y2xjyx1w8dd0vh5yz2',NULL,'{"textDigest":"0404a2623a8de7e103c81e579a89eccee023af218ffe62ca56aff142c5c340fc"}','593b7a517262bb33f1840240aaf3e8ea9895af408483e370ab56dd851c2fc873');
CREATE TABLE audit_texts (
  id INTEGER PRIMARY KEY,
  run TEXT NOT NULL,
  text TEXT NOT NULL
) STRICT;
INSERT INTO audit_texts VALUES (5,'11y2xjyx1w8dd0vh5yz2','{"reason":"revoked","salt":"045bbexdc5110rhthgg6qawkm0rg16kyjqa5myyz30ytmeeqaht3"}');
INSERT INTO audit_texts VALUES (6,'11y2xjyx1w8dd0vh5yz2','{"reason":"revoked","salt":"1224z1jrhsyh3jardqv7z40eh0v0bkrc554j2z54fjjc9b1jx784"}');
CREATE TABLE settings (
  name TEXT PRIMARY KEY,
  value TEXT NOT NULL
) STRICT;
INSERT INTO settings VALUES ('pauses','[["workflow","beat.shop.pulse",1717200000609385,"ann",null]]');
INSERT INTO settings VALUES ('secrets of Rechnung_pr_fen-9bb27e43','{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}');
INSERT INTO settings VALUES ('secrets of celery.accumulate','{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}');
INSERT INTO settings VALUES ('secrets of celery.backend_cleanup','{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}');
INSERT INTO settings VALUES ('secrets of celery.chain','{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}');
INSERT INTO settings VALUES ('secrets of celery.chord','{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}');
INSERT INTO settings VALUES ('secrets of celery.chord_unlock','{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}');
INSERT INTO settings VALUES ('secrets of celery.chunks','{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}');
INSERT INTO settings VALUES ('secrets of celery.group','{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}');
INSERT INTO settings VALUES ('secrets of celery.map','{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}');
INSERT INTO settings VALUES ('secrets of celery.revoke','{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true}},"required":["args","kwargs","message"],"type":"object"}');
INSERT INTO settings VALUES ('secrets of celery.starmap','{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}');
INSERT INTO settings VALUES ('secrets of shop.add','{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}');
INSERT INTO settings VALUES ('secrets of shop.add_late','{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}');
INSERT INTO settings VALUES ('secrets of shop.total','{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}');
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
CREATE INDEX runs_ready ON runs ((workflow || coalesce(' ' || queue, '')), deaths, ready_at) WHERE ready_at IS NOT NULL;
CREATE INDEX runs_ready_children ON runs ((workflow || coalesce(' ' || queue, '')), deaths, ready_at)
  WHERE ready_at IS NOT NULL AND parent IS NOT NULL;
CREATE INDEX runs_expiring ON runs (expires_at) WHERE expires_at IS NOT NULL AND started_at IS NULL AND ended_at IS NULL;
CREATE INDEX runs_kept ON runs ((ended_at + keep_us)) WHERE keep_us IS NOT NULL AND ended_at IS NOT NULL;
CREATE INDEX runs_due ON runs (due_at) WHERE due_at IS NOT NULL;
CREATE INDEX runs_owner ON runs (owner) WHERE owner IS NOT NULL;
CREATE INDEX runs_parent ON runs (parent) WHERE parent IS NOT NULL;
CREATE INDEX runs_started_in ON runs (started_in) WHERE started_in IS NOT NULL;
CREATE INDEX runs_idempotency ON runs (workflow, idempotency_key) WHERE idempotency_key IS NOT NULL;
CREATE INDEX runs_unfinished ON runs (key) WHERE ended_at IS NULL;
CREATE INDEX runs_workflow ON runs (workflow);
CREATE INDEX runs_failed ON runs (ended_at) WHERE status = 'failed';
CREATE INDEX runs_line ON runs (line, created_at - head_start) WHERE line IS NOT NULL AND placed_at IS NULL AND ended_at IS NULL;
CREATE INDEX runs_places ON runs (line, ended_at, placed_at) WHERE line IS NOT NULL AND placed_at IS NOT NULL;
CREATE INDEX runs_next ON runs (line, created_at - head_start, key)
  WHERE line IS NOT NULL AND placed_at IS NULL AND ended_at IS NULL AND wake_at IS NULL AND pause_at IS NULL;
CREATE INDEX runs_starts ON runs (line, placed_at, started_at) WHERE line IS NOT NULL AND placed_at IS NOT NULL;
CREATE INDEX runs_holding ON runs (line) WHERE placed_at IS NOT NULL AND ended_at IS NULL AND children_moving > 0;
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
CREATE INDEX journal_published ON journal (run, name, number) WHERE type = 'state.published';
CREATE INDEX requests_run ON requests (run, position);
CREATE INDEX requests_open ON requests (run, key, opened_at, expires_at) WHERE status = 'open';
CREATE INDEX requests_attention ON requests (key) WHERE status = 'open' AND kind = 'attention';
CREATE INDEX requests_topic ON requests (topic) WHERE status = 'open' AND topic IS NOT NULL;
CREATE INDEX requests_decided ON requests (key) WHERE kind <> 'message' AND closed_at IS NOT NULL;
CREATE VIEW inbox_entries AS
SELECT CASE
  WHEN n.type <> 'text' THEN iif(n.value = 1, 'ALL', 'ANYBODY')
  WHEN length(n.value) > 200 THEN 'ANYBODY'
  WHEN n.value GLOB '*[^ -~]*' OR json_quote(n.value || '') GLOB '*\*' THEN json_quote(n.value || '')
  ELSE lower(replace(n.value, ' ', ''))
END AS name, w.value AS workflow, q.kind, q.key AS request
FROM requests q CROSS JOIN json_each(json_array('', ifnull((SELECT workflow FROM runs WHERE key = q.run), ''))) w
CROSS JOIN json_each((
  SELECT json_group_array(value) FROM (
    SELECT 1 AS value
    UNION ALL SELECT 0 WHERE NOT (
      json_valid(q.approvers) AND json_valid(q.rules) AND json_valid(q.responses)
      AND q.approvers GLOB '[[]"*' AND q.rules GLOB '{*' AND q.responses GLOB '[[]*'
    )
    UNION ALL SELECT value FROM json_each(iif(json_valid(q.approvers), q.approvers, '[]'))
    UNION ALL SELECT iif(type = 'array', value ->> 1, 0) FROM json_each(iif(json_valid(q.rules), q.rules, '{}'), '$.handed')
  )
)) n
WHERE q.status = 'open' AND q.kind <> 'message';
CREATE TRIGGER inbox_opened AFTER INSERT ON requests WHEN new.status = 'open' AND new.kind <> 'message' BEGIN
  INSERT INTO inboxes SELECT * FROM inbox_entries WHERE request = new.key ON CONFLICT DO NOTHING;
END;
CREATE TRIGGER inbox_changing BEFORE UPDATE ON requests WHEN old.status = 'open' AND old.kind <> 'message' BEGIN
  DELETE FROM inboxes WHERE (name, workflow, kind, request) IN (SELECT * FROM inbox_entries WHERE request = old.key);
END;
CREATE TRIGGER inbox_changed AFTER UPDATE ON requests WHEN new.status = 'open' AND new.kind <> 'message' BEGIN
  INSERT INTO inboxes SELECT * FROM inbox_entries WHERE request = new.key ON CONFLICT DO NOTHING;
END;
CREATE TRIGGER inbox_deleting BEFORE DELETE ON requests WHEN old.status = 'open' AND old.kind <> 'message' BEGIN
  DELETE FROM inboxes WHERE (name, workflow, kind, request) IN (SELECT * FROM inbox_entries WHERE request = old.key);
END;
CREATE INDEX logs_run ON logs (run);
CREATE INDEX large_uses_digest ON large_uses (digest);
CREATE INDEX deleted_starts_line ON deleted_starts (line, at);
CREATE INDEX deleted_starts_expiry ON deleted_starts (expires_at);
CREATE INDEX joined_keys_run ON joined_keys (run);
CREATE TRIGGER count_accepted AFTER INSERT ON runs WHEN new.ended_at IS NOT NULL BEGIN
  INSERT INTO ended_runs VALUES (new.workflow, new.status, ifnull(new.successor, '') <> '', 0, 1, 0, 0)
  ON CONFLICT DO UPDATE SET runs = runs + excluded.runs;
END;
CREATE TRIGGER count_changed AFTER UPDATE OF ended_at, successor ON runs
WHEN new.ended_at IS NOT NULL AND (old.ended_at IS NULL OR ifnull(old.successor, '') <> ifnull(new.successor, ''))
BEGIN
  UPDATE ended_runs SET runs = runs - 1 WHERE old.ended_at IS NOT NULL AND (workflow, status, continued, bucket) = (
    SELECT workflow, status, continued, bucket FROM ended_runs
    WHERE workflow = old.workflow AND status = old.status AND continued = (ifnull(old.successor, '') <> '')
  );
  INSERT INTO ended_runs VALUES (new.workflow, new.status, ifnull(new.successor, '') <> '', CASE
    WHEN new.started_at IS NULL OR old.ended_at IS NOT NULL THEN 0
    WHEN new.ended_at - new.started_at <= 10000 THEN 1 WHEN new.ended_at - new.started_at <= 50000 THEN 2
    WHEN new.ended_at - new.started_at <= 100000 THEN 3 WHEN new.ended_at - new.started_at <= 250000 THEN 4
    WHEN new.ended_at - new.started_at <= 500000 THEN 5 WHEN new.ended_at - new.started_at <= 1000000 THEN 6
    WHEN new.ended_at - new.started_at <= 2500000 THEN 7 WHEN new.ended_at - new.started_at <= 5000000 THEN 8
    WHEN new.ended_at - new.started_at <= 10000000 THEN 9 WHEN new.ended_at - new.started_at <= 30000000 THEN 10
    WHEN new.ended_at - new.started_at <= 60000000 THEN 11 WHEN new.ended_at - new.started_at <= 300000000 THEN 12
    WHEN new.ended_at - new.started_at <= 1800000000 THEN 13 WHEN new.ended_at - new.started_at <= 7200000000 THEN 14
    WHEN new.ended_at - new.started_at <= 86400000000 THEN 15
    ELSE 16
  END, 1, 1, ifnull(max(0, new.ended_at - new.started_at + 500) / 1000, 0))
  ON CONFLICT DO UPDATE SET runs = runs + 1, timed = timed + 1, timed_ms = timed_ms + excluded.timed_ms;
END;
CREATE TRIGGER count_deleted AFTER DELETE ON runs WHEN old.ended_at IS NOT NULL BEGIN
  INSERT INTO ended_runs VALUES (old.workflow, old.status, ifnull(old.successor, '') <> '', 0, -1, 0, 0)
  ON CONFLICT DO UPDATE SET runs = runs + excluded.runs;
END;
CREATE INDEX messages_topic ON messages (topic);
CREATE INDEX runs_seed ON runs (seed) WHERE origin IS NOT NULL;
CREATE INDEX messages_key ON messages (substr(topic, instr(topic, ',')));
CREATE INDEX taken_position ON taken (run, position) WHERE position IS NOT NULL;
CREATE INDEX schedules_next ON schedules (workflow, next_at) WHERE next_at IS NOT NULL;
CREATE INDEX runs_scheduled ON runs (iif(json_valid(labels), labels ->> 'schedule', NULL), created_at)
  WHERE ended_at IS NULL AND labels LIKE '%"scheduled-at"%';
CREATE UNIQUE INDEX users_address ON users (account);
CREATE UNIQUE INDEX users_account ON users (issuer, subject);
CREATE INDEX users_deputy ON users (deputy) WHERE deputy IS NOT NULL;
CREATE INDEX links_expires_at ON links (expires_at);
CREATE INDEX replies_at ON replies (at);
CREATE INDEX replies_run ON replies (run) WHERE run IS NOT NULL;
CREATE INDEX audit_run ON audit (run) WHERE run IS NOT NULL;
CREATE TRIGGER audit_grows BEFORE INSERT ON audit WHEN EXISTS (SELECT 1 FROM audit WHERE id >= NEW.id)
BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
CREATE TRIGGER audit_stays BEFORE UPDATE ON audit BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
CREATE TRIGGER audit_keeps BEFORE DELETE ON audit BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
CREATE INDEX audit_texts_run ON audit_texts (run);
CREATE INDEX deliveries_due ON deliveries (webhook, next_at, event) WHERE next_at IS NOT NULL;
CREATE INDEX devices_owner ON devices (owner);
CREATE INDEX notifications_due ON notifications (address, due_at) WHERE due_at IS NOT NULL;
