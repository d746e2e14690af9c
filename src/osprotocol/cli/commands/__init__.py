"""The commands of `osp`. Importing a module registers its commands."""
