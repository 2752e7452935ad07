"""A ColonyOS site: `velocity colonyos serve`, an executor and a workflow, with pycolonies."""
